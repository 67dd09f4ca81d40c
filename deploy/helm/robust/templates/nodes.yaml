{{- /* Brokers keep no data, but are a StatefulSet too: peers and Kafka's clients need a name for each. */}}
{{- range $role := list "placement" "storage" "broker" }}
{{- $own := get $.Values $role }}
{{- $name := printf "%s-%s" $.Release.Name $role }}
{{- $replicas := ternary 1 (int $own.replicas) (eq $role "storage") }}
{{- $scheme := ternary "HTTPS" "HTTP" (has "--http-tls" ($own.args | default list)) }}
{{- if and $own.url $own.args }}{{ fail "storage.args are for the storage node; with storage.url, options go into that URL" }}{{ end }}
{{- if not $own.url }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "robust.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}-nodes
  replicas: {{ $replicas }}
  # No Placement Center node is ready before a majority runs. Updates still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "robust.labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
  template:
    metadata:
      labels: {{- include "robust.labels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $role }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      imagePullSecrets: {{ toJson $.Values.imagePullSecrets }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "robust.labels" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $role }}
      containers:
        - name: {{ $role }}
          image: {{ required "set image: `npm run image` builds one" $.Values.image | quote }}
          args:
            - {{ $role }}
            - start
            {{- include (print "robust.args." $role) $ | nindent 12 }}
            - {{ ternary "--internal-tls=/tls/$(POD)" "--insecure-internal" $.Values.internalTls }}
            - --http-host=0.0.0.0
            - --http-port=8080
            {{- range $own.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          ports:
            - { name: http, containerPort: 8080 }
          # Storage recovers its journal before it listens, and brokers wait for storage.
          startupProbe: { httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }, periodSeconds: 2, failureThreshold: 300 }
          livenessProbe: { httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }, timeoutSeconds: 10 }
          readinessProbe: { httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }, periodSeconds: 2, timeoutSeconds: 2 }
          resources: {{ toJson $own.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if $.Values.internalTls }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- range $at, $secret := $own.secrets }}
            - { name: secret-{{ $at }}, mountPath: /secrets/{{ $secret }}, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if not $own.disk }}
        - { name: data, emptyDir: {} }
        {{- end }}
        {{- range $at, $secret := $own.secrets }}
        - { name: secret-{{ $at }}, secret: { secretName: {{ $secret }} } }
        {{- end }}
        {{- if $.Values.internalTls }}
        # Pods of a StatefulSet share one template, so each sees the certificates of its whole role.
        - name: tls
          projected:
            sources:
              {{- range $at := until $replicas }}
              - secret:
                  name: {{ $name }}-{{ $at }}-tls
                  items:
                    {{- range list "tls.crt" "tls.key" "ca.crt" }}
                    - { key: {{ . }}, path: {{ $name }}-{{ $at }}/{{ . }} }
                    {{- end }}
              {{- end }}
        {{- end }}
  {{- if $own.disk }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ $own.disk }} } }
        {{- with $.Values.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
  {{- end }}
{{- if gt $replicas 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "robust.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "robust.labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
{{- end }}
{{- end }}
{{- end }}

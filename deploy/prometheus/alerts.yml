groups:
  - name: robust
    rules:
      - alert: RobustProcessDown
        expr: up{job=~"robust-.*"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "robust cluster status; systemctl status robust@ROLE on that machine"
      - alert: RobustBrokerNotReady
        expr: robust_ready == 0
        for: 1m
        annotations:
          summary: "{{ $labels.node }} takes no clients"
          action: "its /readyz says why"
      - alert: RobustShardsLostData
        expr: robust_shards{state="data-loss"} > 0
        annotations:
          summary: "{{ $labels.node }} does not serve {{ $value }} shards, since their data is damaged or older than it was"
          action: "DATA_LOSS in its log says which; robust storage verify, and docs/operations.md"
      - alert: RobustNoLeader
        expr: max(raft_has_leader) == 0
        for: 30s
        annotations:
          summary: "the Placement Center has no majority: acknowledgements wait, nothing can be changed or moved"
          action: "start the Placement Center nodes that are missing"
      - alert: RobustPlacementDisk
        expr: placement_disk_trouble == 1
        for: 1m
        annotations:
          summary: "the disk of {{ $labels.node }} is full, or its audit log cannot be written"
          action: "make room: the node ends when a change does not fit"
      - alert: RobustStorageNearlyFull
        expr: max by (node) (robust_storage_pressure_ratio) > 0.75
        for: 5m
        annotations:
          summary: "publishers are slowed, since storage is short of room (pressure {{ $value | humanizePercentage }})"
          action: "make room, or shorten what topics and queues keep; at 98% publishers are refused"
      - alert: RobustStorageErrors
        expr: sum by (node, op, code) (rate(robust_storage_errors_total{code!="FENCED"}[5m])) > 0.1
        for: 5m
        annotations:
          summary: "{{ $labels.op }} fails with {{ $labels.code }} at {{ $labels.node }}"
          action: "docs/errors.md, and the log of the storage node"
      - alert: RobustMessagesRefused
        expr: sum by (reason) (rate(robust_messages_dropped_total{reason=~"storage-full|inbox-full"}[5m])) > 0
        for: 5m
        annotations:
          summary: "{{ $value }} messages a second are not kept: {{ $labels.reason }}"
          action: "consumers that are away for too long: robust session list"
      - alert: RobustQueueNotRead
        expr: max by (tenant, queue) (robust_queue_oldest_age_seconds) > 3600
        for: 10m
        annotations:
          summary: "the oldest message of {{ $labels.queue }} waits for {{ $value | humanizeDuration }}"
          action: "robust queue describe {{ $labels.queue }} --tenant {{ $labels.tenant }}"
      - alert: RobustSlowProcess
        expr: histogram_quantile(0.99, sum by (node, le) (rate(robust_event_loop_delay_seconds_bucket[5m]))) > 0.2
        for: 10m
        annotations:
          summary: "{{ $labels.node }} has too much to do"
          action: "add a broker: shards and clients move to it by themselves"

# /etc/robust/robust.yaml of machine 1 in docs/operations.md. Keys are the flags of `robust ROLE start`.
# `robust config check FILE` checks it; `robust config schema` prints the JSON Schema for your editor.
placement:
  node-id: placement-1
  data: /var/lib/robust/placement
  listen: 10.0.0.1:1228
  preset: production
  http-host: 10.0.0.1 # for Prometheus
  http-port: 1229
storage:
  url: leveldb:/var/lib/robust/storage
  listen: 10.0.0.1:1778
  join: TOKEN # robust cluster token create --role storage
  http-host: 10.0.0.1
  http-port: 1779
broker:
  node-id: broker-1
  data: /var/lib/robust/broker
  host: 10.0.0.1
  internal-host: 10.0.0.1
  join: TOKEN # robust cluster token create --role broker
  mqtt-port: 1883
  amqp-port: 5672
  kafka-port: 9092
  http-host: 10.0.0.1 # passwords pass here: add http-tls unless the network is private
  http-port: 8080

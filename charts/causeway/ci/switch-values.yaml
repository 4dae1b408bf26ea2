# A mirror, and two gateways that move their clients at each cutover (docs/guides/client-switch.md).
auth:
  secret: causeway-token
  tokens: [{name: gateway, role: gateway, secret: causeway-gateway-token}]
config:
  route:
    source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
    target: {name: dca1, bootstrap: ["kafka-b:9092"]}
    topics: {include: ["orders"]}
    preserve_offsets: true
    sync: {groups: {include: ["billing"]}}
gateway:
  enabled: true
  config: {upstream: ["kafka-a:9092"], target_upstream: ["kafka-b:9092"]}
  brokerPorts: {first: 9100, last: 9105}

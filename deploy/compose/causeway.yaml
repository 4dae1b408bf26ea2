# The configuration file of both processes in docker-compose.yaml. They keep their state in a topic on the target.
route:
  source: {name: sjc1, bootstrap: ["source:9092"]}
  target: {name: dca1, bootstrap: ["target:9092"]}
  topics: {include: [orders], discover_interval: 5s}
  sync: {groups: {include: [billing]}}
server:
  listen: ":8080"
  auth: {token_file: /secrets/token}

# Several routes on one pool of pods.
config:
  route:
    source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
    target: {name: dca1, bootstrap: ["kafka-b:9092"]}
    topics: {include: ["orders"]}

# Several routes on one pool of pods. See docs/guides/routes.md#several-routes.
auth: {secret: causeway-token}
config:
  clusters:
    sjc1: {bootstrap: ["kafka-a:9092"]}
    dca1: {bootstrap: ["kafka-b:9092"]}
  routes:
    - name: sjc1-dca1
      source: sjc1
      target: dca1
      topics:
        include:
          - orders
      on: {oversized: dead-letter}
    - {name: dca1-sjc1, source: dca1, target: sjc1, topics: {include: [returns]}}

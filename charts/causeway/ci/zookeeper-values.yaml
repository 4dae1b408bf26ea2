# A cluster on a secured ZooKeeper. The Secret has the keys password, ca.crt, tls.crt and tls.key.
mode: cluster
auth: {secret: causeway-token}
config:
  route:
    source: {name: sjc1, bootstrap: ["kafka-a:9092"]}
    target: {name: dca1, bootstrap: ["kafka-b:9092"]}
    topics: {include: ["orders"]}
  coordination:
    zookeeper: "zk-0.zk:2281,zk-1.zk:2281/mirrors"
    zookeeper_site: independent
    auth: {username: causeway, password_file: /etc/causeway/zookeeper/password}
    tls:
      ca_file: /etc/causeway/zookeeper/ca.crt
      cert_file: /etc/causeway/zookeeper/tls.crt
      key_file: /etc/causeway/zookeeper/tls.key
secretMounts:
  - {secret: causeway-zookeeper, mountPath: /etc/causeway/zookeeper}

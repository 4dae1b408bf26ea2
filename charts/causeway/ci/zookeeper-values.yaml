# A cluster on a secured ZooKeeper. The Secret has the keys password, ca.crt, tls.crt and tls.key.
config:
  coordination:
    zookeeper: "zk-0.zk:2281,zk-1.zk:2281/mirrors"
    auth: {username: causeway, password_file: /etc/causeway/zookeeper/password}
    tls:
      ca_file: /etc/causeway/zookeeper/ca.crt
      cert_file: /etc/causeway/zookeeper/tls.crt
      key_file: /etc/causeway/zookeeper/tls.key
secretMounts:
  - {secret: causeway-zookeeper, mountPath: /etc/causeway/zookeeper}

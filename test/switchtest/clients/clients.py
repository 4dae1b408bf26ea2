"""Runs librdkafka clients. ../doc.go describes the commands and the events."""

import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition


class Client(threading.Thread):
    def __init__(self, name, settings):
        super().__init__(name=name)
        self.settings, self.stopped = settings, False
        self.topics, self.partitions = settings["topics"].split(","), int(settings["partitions"])
        self.config = {"bootstrap.servers": settings["bootstrap"], "client.id": name}
        if settings["mechanism"]:
            self.config |= {"security.protocol": "SASL_SSL", "sasl.mechanism": settings["mechanism"],
                            "ssl.ca.location": settings["ca"],
                            "sasl.username": settings["user"], "sasl.password": settings["password"]}
        if debug := os.environ.get("LIBRDKAFKA_DEBUG"):
            self.config["debug"] = debug

    def run(self):
        try:
            {"idempotent": self.produce, "transactional": self.transact}.get(self.settings["kind"], self.consume)()
            self.emit("stopped")
        except Exception as error:
            self.emit("failed", error)

    def emit(self, *words):
        os.write(1, (" ".join(map(str, (self.name, *words))).replace("\n", " ") + "\n").encode())

    def report(self, error, message):
        if error:
            self.emit("failed" if error.fatal() else "error", error)
        else:
            self.emit("record", message.partition(), message.value().decode())

    def produce(self):
        producer = Producer(self.config | {"enable.idempotence": True})
        start, n = time.monotonic(), 0
        while not self.stopped:
            producer.produce(self.topics[0], f"{self.name}:{n}", partition=n % self.partitions, on_delivery=self.report)
            n += 1
            time.sleep(max(0, start + n / int(self.settings["rate"]) - time.monotonic()))
            producer.poll(0)
        producer.flush()

    def initialize(self):
        producer = Producer(self.config | {"transactional.id": self.name})
        producer.init_transactions()
        return producer

    def transact(self):
        producer, n = self.initialize(), 0
        while not self.stopped:
            n += 1
            try:
                self.transaction(producer, n)
            except KafkaException as error:
                self.emit("error", error)
                try:
                    producer.abort_transaction()
                    self.emit("recovered abort")
                except KafkaException:
                    producer = self.initialize()
                    self.emit("recovered init")

    def transaction(self, producer, n):
        producer.begin_transaction()
        for p in range(self.partitions):
            producer.produce(self.topics[0], f"{self.name}:{n}", partition=p)
            time.sleep(1 / int(self.settings["rate"]))
        if n % int(self.settings["abort_every"]) == 0:
            producer.flush()
            producer.abort_transaction()
            return
        producer.commit_transaction()
        for p in range(self.partitions):
            self.emit("record", p, f"{self.name}:{n}")

    def consume(self):
        """With automatic commits, librdkafka also commits on revocation."""
        kind = self.settings["kind"]
        consumer = Consumer(self.config | {
            "group.id": self.settings["group"], "auto.offset.reset": "earliest",
            "fetch.min.bytes": self.settings["fetch_min_bytes"], "fetch.wait.max.ms": self.settings["fetch_wait_ms"],
            # With the default, a restarted consumer has missed records of a transactional topic, also without a switch.
            "enable.auto.offset.store": False,
        } | {
            "cooperative": {"partition.assignment.strategy": "cooperative-sticky"},
            "static": {"group.instance.id": self.name},
            "kip848": {"group.protocol": "consumer"},
        }.get(kind, {}))
        if kind == "manual":
            consumer.assign([TopicPartition(t, p) for t in self.topics for p in range(self.partitions)])
        else:
            consumer.subscribe(self.topics, on_lost=lambda *_: self.emit("error partitions lost"))
        while not self.stopped:
            if (message := consumer.poll(0.5)) is not None:
                self.report(message.error(), message)
                if not message.error():
                    consumer.store_offsets(message)
        consumer.close()


running = {}
for line in sys.stdin:
    command, name, *pairs = line.rstrip("\n").split("\t")
    if command == "start":
        running[name] = Client(name, dict(pair.split("=", 1) for pair in pairs))
        running[name].start()
    else:
        running[name].stopped = True
os._exit(0)

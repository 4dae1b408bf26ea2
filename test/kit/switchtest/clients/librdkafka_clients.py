"""Runs librdkafka clients."""

import os
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

import runner


class Client(runner.Client):
    def __init__(self, name, settings):
        super().__init__(name, settings)
        self.config = {"bootstrap.servers": settings["bootstrap"], "client.id": name}
        if settings["mechanism"]:
            self.config |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": settings["mechanism"],
                            "sasl.username": settings["user"], "sasl.password": settings["password"]}
        if settings["ca"]:
            self.config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": settings["ca"]}
        if debug := os.environ.get("LIBRDKAFKA_DEBUG"):
            self.config["debug"] = debug

    def report(self, error, message):
        if error:
            self.emit("failed" if error.fatal() else "error", error)
        else:
            self.emit("record", message.partition(), message.value().decode())

    def produce(self):
        producer = Producer(self.config | {"enable.idempotence": self.kind == "idempotent"})
        for partition, value, delay in self.records():
            producer.produce(self.topics[0], value, partition=partition, on_delivery=self.report)
            time.sleep(delay)
            producer.poll(0)
        producer.flush()

    def initialize(self):
        producer = Producer(self.config | {"transactional.id": self.name})
        producer.init_transactions()
        return producer

    def transact(self):
        producer = self.initialize()
        for value, aborts in self.transactions():
            try:
                self.transaction(producer, value, aborts)
            except KafkaException as error:
                self.emit("error", error)
                try:
                    producer.abort_transaction()
                    self.emit("recovered abort")
                except KafkaException:
                    producer = self.initialize()
                    self.emit("recovered init")

    def transaction(self, producer, value, aborts):
        producer.begin_transaction()
        for p in range(self.partitions):
            producer.produce(self.topics[0], value, partition=p)
            time.sleep(self.interval)
        if aborts:
            producer.flush()
            producer.abort_transaction()
            return
        producer.commit_transaction()
        self.committed(value)

    def consume(self):
        """With automatic commits, librdkafka also commits on revocation."""
        consumer = Consumer(self.config | {
            "group.id": self.settings["group"], "auto.offset.reset": "earliest",
            "fetch.min.bytes": self.settings["fetch_min_bytes"], "fetch.wait.max.ms": self.settings["fetch_wait_ms"],
            # With the default, a restarted consumer has missed records of a transactional topic, also without a switch.
            "enable.auto.offset.store": False,
        } | {
            "cooperative": {"partition.assignment.strategy": "cooperative-sticky"},
            "static": {"group.instance.id": self.name},
            "kip848": {"group.protocol": "consumer"},
        }.get(self.kind, {}))
        if self.kind == "manual":
            consumer.assign([TopicPartition(t, p) for t in self.topics for p in range(self.partitions)])
        else:
            consumer.subscribe(self.topics, on_lost=lambda *_: self.emit("error partitions lost"))
        while not self.stopped:
            if (message := consumer.poll(0.5)) is not None:
                self.report(message.error(), message)
                if not message.error():
                    consumer.store_offsets(message)
        consumer.close()


runner.serve(Client)

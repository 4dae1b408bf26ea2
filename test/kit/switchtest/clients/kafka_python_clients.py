"""Runs clients of kafka-python 2 or 3. The optional argument is a fixed api_version, such as 0.10.1."""

import builtins
import contextlib
import sys
import time

import runner

# From Python 3.12, kafka-python 2.0.2 cannot import this module, of which it needs only range.
sys.modules["kafka.vendor.six.moves"] = builtins

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.errors import KafkaError


class Client(runner.Client):
    def connection_arguments(self):
        arguments = super().connection_arguments()
        if len(sys.argv) > 1:
            arguments["api_version"] = tuple(map(int, sys.argv[1].split(".")))
        if "api_version_auto_timeout_ms" in KafkaProducer.DEFAULT_CONFIG:
            arguments["api_version_auto_timeout_ms"] = 30000  # the default of 2 s is too short for a busy machine
        return arguments

    def produce(self):
        """The producer of version 3 is idempotent by default."""
        producer = KafkaProducer(**self.connection_arguments())
        for partition, value, delay in self.records():
            time.sleep(delay)
            future = producer.send(self.topics[0], value.encode(), partition=partition)
            future.add_callback(lambda sent, value=value: self.emit("record", sent.partition, value))
            future.add_errback(lambda error: self.emit("error", repr(error)))
        producer.close(timeout=5)

    def initialize(self):
        while True:
            try:
                producer = KafkaProducer(transactional_id=self.name, **self.connection_arguments())
                producer.init_transactions()
                return producer
            except KafkaError as error:
                self.emit("error", repr(error))
                time.sleep(self.interval)

    def transact(self):
        producer = self.initialize()
        for value, aborts in self.transactions():
            try:
                self.transaction(producer, value, aborts)
            except KafkaError as error:
                self.emit("error", repr(error))
                with contextlib.suppress(KafkaError):
                    producer.close(timeout=0)
                producer = self.initialize()
                self.emit("recovered init")
        producer.close()

    def transaction(self, producer, value, aborts):
        producer.begin_transaction()
        for partition in range(self.partitions):
            producer.send(self.topics[0], value.encode(), partition=partition).get()
            time.sleep(self.interval)
        if aborts:
            producer.abort_transaction()
            return
        producer.commit_transaction()
        self.committed(value)

    def consume(self):
        """With automatic commits, kafka-python also commits before it rejoins."""
        arguments = self.consumer_arguments()
        if "isolation_level" in KafkaConsumer.DEFAULT_CONFIG:
            arguments["isolation_level"] = "read_committed"
        consumer = KafkaConsumer(**arguments)
        if self.kind == "manual":
            consumer.assign([TopicPartition(t, p) for t in self.topics for p in range(self.partitions)])
        else:
            consumer.subscribe(self.topics)
        while not self.stopped:
            try:
                self.consumed(consumer.poll(timeout_ms=500))
            except KafkaError as error:
                self.emit("error", repr(error))
                time.sleep(self.interval)
        consumer.close()


runner.serve(Client)

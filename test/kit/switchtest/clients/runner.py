"""The part that all Python clients share. ../doc.go describes the commands and the events."""

import logging
import os
import sys
import threading
import time


class Client(threading.Thread):
    """A subclass has the methods produce, transact and consume."""

    def __init__(self, name, settings):
        super().__init__(name=name)
        self.settings = settings
        self.stopped = False
        self.kind = settings["kind"]
        self.topics = settings["topics"].split(",")
        self.partitions = int(settings["partitions"])
        self.interval = 1 / max(1, int(settings["rate"]))

    def run(self):
        actions = {"default": self.produce, "idempotent": self.produce, "transactional": self.transact}
        try:
            self.call(actions.get(self.kind, self.consume))
            self.emit("stopped")
        except Exception as error:
            logging.exception("%s has failed", self.name)
            self.emit("failed", repr(error))

    def call(self, action):
        action()

    def emit(self, *words):
        os.write(1, (" ".join(map(str, (self.name, *words))).replace("\n", " ") + "\n").encode())

    def records(self):
        """Yields the partition and the value of each record, and the seconds to wait to keep the rate."""
        start = time.monotonic()
        n = 0
        while not self.stopped:
            yield n % self.partitions, f"{self.name}:{n}", max(0, start + n * self.interval - time.monotonic())
            n += 1

    def transactions(self):
        """Yields the value of each transaction, and whether the producer aborts it."""
        n = 1
        while not self.stopped:
            yield f"{self.name}:{n}", n % int(self.settings["abort_every"]) == 0
            n += 1

    def committed(self, value):
        for partition in range(self.partitions):
            self.emit("record", partition, value)

    def connection_arguments(self):
        """aiokafka has the same keyword arguments as kafka-python."""
        arguments = {"bootstrap_servers": self.settings["bootstrap"], "client_id": self.name}
        if self.settings["mechanism"]:
            arguments |= {
                "security_protocol": "SASL_PLAINTEXT",
                "sasl_mechanism": self.settings["mechanism"],
                "sasl_plain_username": self.settings["user"],
                "sasl_plain_password": self.settings["password"],
            }
        return arguments

    def consumer_arguments(self):
        return self.connection_arguments() | {
            "group_id": None if self.kind == "manual" else self.settings["group"],
            "auto_offset_reset": "earliest",
            "session_timeout_ms": 45000,
            "fetch_min_bytes": int(self.settings["fetch_min_bytes"]),
            "fetch_max_wait_ms": int(self.settings["fetch_wait_ms"]),
        }

    def consumed(self, batches):
        for batch in batches.values():
            for message in batch:
                self.emit("record", message.partition, message.value.decode())


def serve(client_class):
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(threadName)s %(name)s %(message)s")
    running = {}
    for line in sys.stdin:
        command, name, *pairs = line.rstrip("\n").split("\t")
        if command == "start":
            running[name] = client_class(name, dict(pair.split("=", 1) for pair in pairs))
            running[name].start()
        else:
            running[name].stopped = True
    os._exit(0)

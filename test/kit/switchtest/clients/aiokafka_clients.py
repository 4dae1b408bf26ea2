"""Runs aiokafka clients, each with its own event loop."""

import asyncio
import contextlib
import functools

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.errors import KafkaError

import runner


class Client(runner.Client):
    def call(self, action):
        asyncio.run(action())

    def report(self, partition, value, future):
        if future.exception():
            self.emit("error", repr(future.exception()))
        else:
            self.emit("record", partition, value)

    async def produce(self):
        idempotent = self.kind == "idempotent"
        async with AIOKafkaProducer(enable_idempotence=idempotent, **self.connection_arguments()) as producer:
            for partition, value, delay in self.records():
                await asyncio.sleep(delay)
                future = await producer.send(self.topics[0], value.encode(), partition=partition)
                future.add_done_callback(functools.partial(self.report, partition, value))

    async def initialize(self):
        while True:
            producer = AIOKafkaProducer(transactional_id=self.name, **self.connection_arguments())
            try:
                await producer.start()
                return producer
            except KafkaError as error:
                await self.discard(producer, error)
                await asyncio.sleep(self.interval)

    async def discard(self, producer, error):
        self.emit("error", repr(error))
        with contextlib.suppress(KafkaError, asyncio.TimeoutError):
            await asyncio.wait_for(producer.stop(), 3)

    async def transact(self):
        producer = await self.initialize()
        for value, aborts in self.transactions():
            try:
                await self.transaction(producer, value, aborts)
            except KafkaError as error:
                await self.discard(producer, error)
                producer = await self.initialize()
                self.emit("recovered init")
        await producer.stop()

    async def transaction(self, producer, value, aborts):
        await producer.begin_transaction()
        for partition in range(self.partitions):
            await producer.send_and_wait(self.topics[0], value.encode(), partition=partition)
            await asyncio.sleep(self.interval)
        if aborts:
            await producer.abort_transaction()
            return
        await producer.commit_transaction()
        self.committed(value)

    async def consume(self):
        """With automatic commits, aiokafka also commits before it rejoins."""
        consumer = AIOKafkaConsumer(isolation_level="read_committed", **self.consumer_arguments())
        if self.kind == "manual":
            consumer.assign([TopicPartition(t, p) for t in self.topics for p in range(self.partitions)])
        else:
            consumer.subscribe(self.topics)
        async with consumer:
            while not self.stopped:
                try:
                    self.consumed(await consumer.getmany(timeout_ms=500))
                except KafkaError as error:
                    self.emit("error", repr(error))
                    await asyncio.sleep(self.interval)


runner.serve(Client)

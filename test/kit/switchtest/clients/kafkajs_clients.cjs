// Runs KafkaJS clients. ../doc.go describes the commands and the events.

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka } = require("kafkajs");

class Client {
  stopped = false;

  constructor(name, settings) {
    this.name = name;
    this.settings = settings;
    this.topics = settings.topics.split(",");
    this.partitions = Number(settings.partitions);
    this.interval = 1000 / Number(settings.rate);
    const login = { mechanism: settings.mechanism.toLowerCase(), username: settings.user, password: settings.password };
    this.kafka = new Kafka({
      clientId: name,
      brokers: [settings.bootstrap],
      sasl: settings.mechanism ? login : undefined,
      logCreator: () => (entry) => console.error(name, JSON.stringify(entry.log)),
    });
  }

  emit(...words) {
    console.log([this.name, ...words].join(" ").replaceAll("\n", " "));
  }

  async run() {
    const actions = { default: this.produce, idempotent: this.produce, transactional: this.transact };
    try {
      await (actions[this.settings.kind] ?? this.consume).call(this);
      this.emit("stopped");
    } catch (error) {
      this.emit("failed", error);
    }
  }

  send(sender, partition, value) {
    return sender.send({ topic: this.topics[0], messages: [{ partition, value }] });
  }

  async connect(options) {
    for (;;) {
      const producer = this.kafka.producer(options);
      try {
        await producer.connect();
        return producer;
      } catch (error) {
        this.emit("error", error);
        await producer.disconnect();
        await sleep(this.interval);
      }
    }
  }

  // Each send waits for the previous one. With concurrent sends, an idempotent KafkaJS producer can lose records after
  // any connection error, also without a gateway.
  async produce() {
    const producer = await this.connect({ idempotent: this.settings.kind === "idempotent" });
    for (let n = 0; !this.stopped; n++) {
      const partition = n % this.partitions;
      const value = `${this.name}:${n}`;
      try {
        await this.send(producer, partition, value);
        this.emit("record", partition, value);
      } catch (error) {
        this.emit("error", error);
      }
      await sleep(this.interval);
    }
    await producer.disconnect();
  }

  async transact() {
    const options = { transactionalId: this.name, idempotent: true, maxInFlightRequests: 1 };
    let producer = await this.connect(options);
    for (let n = 1; !this.stopped; n++) {
      try {
        await this.transaction(producer, n);
      } catch (error) {
        this.emit("error", error);
        await producer.disconnect();
        producer = await this.connect(options);
        this.emit("recovered init");
      }
    }
    await producer.disconnect();
  }

  async transaction(producer, n) {
    const value = `${this.name}:${n}`;
    const transaction = await producer.transaction();
    for (let partition = 0; partition < this.partitions; partition++) {
      await this.send(transaction, partition, value);
      await sleep(this.interval);
    }
    if (n % Number(this.settings.abort_every) === 0) {
      await transaction.abort();
      return;
    }
    await transaction.commit();
    for (let partition = 0; partition < this.partitions; partition++) {
      this.emit("record", partition, value);
    }
  }

  // KafkaJS has no consumer outside a group. A member commits after every batch.
  async consume() {
    const consumer = this.kafka.consumer({
      groupId: this.settings.group,
      minBytes: Number(this.settings.fetch_min_bytes),
      maxWaitTimeInMs: Number(this.settings.fetch_wait_ms),
    });
    consumer.on(consumer.events.CRASH, ({ payload }) => this.emit(payload.restart ? "error" : "failed", payload.error));
    await consumer.connect();
    await consumer.subscribe({ topics: this.topics, fromBeginning: true });
    await consumer.run({ eachMessage: async ({ partition, message }) => this.emit("record", partition, message.value) });
    while (!this.stopped) {
      await sleep(200);
    }
    await consumer.disconnect();
  }
}

const running = new Map();
const commands = readline.createInterface({ input: process.stdin });
commands.on("close", () => process.exit(0));
commands.on("line", (line) => {
  const [command, name, ...pairs] = line.split("\t");
  if (command === "start") {
    running.set(name, new Client(name, Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/, 2)))));
    running.get(name).run();
  } else {
    running.get(name).stopped = true;
  }
});

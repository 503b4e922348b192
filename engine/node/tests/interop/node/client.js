// kafkajs as a client of the interop tests; how it is driven: tests/interop/program.rs.
//
// kafkajs reads through consumer groups only, so there is no `consume` here.

const { readFileSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const RECORDS_PER_STEP = 5;
const STEP_MS = 5;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function produce(kafka, topic, count, idempotent) {
  const producer = kafka.producer({
    createPartitioner: Partitioners.DefaultPartitioner,

    ...(idempotent ? { idempotent: true, maxInFlightRequests: 1 } : {}),
  });
  await producer.connect();
  for (let number = 0; number < count; number += RECORDS_PER_STEP) {
    const values = [];
    for (let at = number; at < Math.min(number + RECORDS_PER_STEP, count); at += 1) {
      values.push(`value-${at}`);
    }
    const messages = values.map((value) => ({ value, partition: 0 }));
    const [{ baseOffset }] = await producer.send({ topic, messages });
    values.forEach((value, index) => {
      console.log(`acked ${value} ${BigInt(baseOffset) + BigInt(index)}`);
    });
    await pause(STEP_MS);
  }
  await producer.disconnect();
}

async function follow(kafka, topic) {
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  for (const [number, step] of [...process.argv[5]].entries()) {
    const value = `value-${number}`;
    const messages = [{ key: step === "k" ? value : null, value, partition: 0 }];
    if (step !== ".") {
      await producer.send({ topic, messages }).then(
        ([{ baseOffset }]) => console.log(`acked ${value} ${baseOffset}`),
        () => console.log(`failed ${value}`),
      );
    }
  }
  await producer.disconnect();
}

async function write(kafka, topic) {
  const once = process.argv[5] === "idempotent" ? { idempotent: true, maxInFlightRequests: 1 } : {};
  const producers = {};
  for await (const line of createInterface({ input: process.stdin })) {
    const [writer, key, value, header, argument] = line.split(" ");
    if (!producers[writer]) {
      producers[writer] = kafka.producer(once);
      await producers[writer].connect();
    }
    const checks = once.idempotent ? {} : { "quorate.writer.checks": "" };
    const messages = [{ key, value, partition: 0, headers: { [header]: argument, ...checks } }];
    producers[writer].send({ topic, messages }).then(
      ([{ baseOffset }]) => console.log(`${value} acked ${baseOffset}`),
      (error) => console.log(`${value} failed ${error.name} ${error.type}`),
    );
  }
}

async function subscribe(kafka, topic) {
  // It looks for the next coordinator only after its last retry, and each retry waits for a Fetch.
  const quick = { maxWaitTimeInMs: 500, retry: { retries: 2 } };
  const rackId = process.env.QUORATE_CLIENT_RACK ?? "";
  const consumer = kafka.consumer({ groupId: "readers", rackId, ...quick });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => console.log(`${message.offset} ${message.value}`),
  });
}

async function find(kafka, topic, timeMs) {
  const admin = kafka.admin();
  await admin.connect();
  const [{ offset }] = await admin.fetchTopicOffsetsByTimestamp(topic, timeMs);
  console.log(offset);
  await admin.disconnect();
}

// How to get in, if the listener asks for it.
function access() {
  const { QUORATE_CA, QUORATE_CERT, QUORATE_USER, QUORATE_PASSWORD } = process.env;
  if (!QUORATE_CA) {
    return {};
  }
  const own = QUORATE_CERT && readFileSync(QUORATE_CERT, "utf8");
  const sasl = {
    mechanism: "scram-sha-256",
    username: QUORATE_USER,
    password: QUORATE_PASSWORD,
  };
  return {
    ssl: { ca: [readFileSync(QUORATE_CA, "utf8")], cert: own, key: own },
    ...(QUORATE_USER ? { sasl } : {}),
  };
}

const [mode, bootstrap, topic, number, settings] = process.argv.slice(2);
const kafka = new Kafka({
  clientId: "interop",
  brokers: bootstrap.split(","),
  ...access(),
  logLevel: logLevel.DEBUG,
  logCreator: () => ({ log }) => console.error(JSON.stringify(log)),
});
const task = { produce, steps: follow, write, subscribe, time: find }[mode];
task(kafka, topic, Number(number), settings === "idempotent").catch((error) => {
  console.error("failed:", error);
  process.exit(1);
});

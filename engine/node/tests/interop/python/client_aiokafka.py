"""aiokafka as a client of the interop tests; how it is driven: tests/interop/program.rs."""

import asyncio
import logging
import sys

import access
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.helpers import create_ssl_context

RECORDS_PER_STEP = 5
STEP_SECONDS = 0.005


def how_to_get_in():
    if access.CA is None:
        return {}
    return {
        "security_protocol": access.PROTOCOL,
        "ssl_context": create_ssl_context(cafile=access.CA, certfile=access.CERT),
        "sasl_mechanism": access.MECHANISM if access.USER else "PLAIN",
        "sasl_plain_username": access.USER,
        "sasl_plain_password": access.PASSWORD,
    }


async def produce(bootstrap, topic, count, idempotent):
    settings = {"enable_idempotence": True} if idempotent else {}
    producer = AIOKafkaProducer(bootstrap_servers=bootstrap, **how_to_get_in(), **settings)
    await producer.start()

    def delivered(value, sent):
        if sent.exception() is not None:
            print("given up", value, repr(sent.exception()), file=sys.stderr)
        else:
            print("acked", value, sent.result().offset, flush=True)

    for number in range(count):
        value = f"value-{number}"
        sent = await producer.send(topic, value.encode(), partition=0)
        sent.add_done_callback(lambda sent, value=value: delivered(value, sent))
        if number % RECORDS_PER_STEP == 0:
            await asyncio.sleep(STEP_SECONDS)
    await producer.stop()


async def follow(bootstrap, topic, steps):
    def delivered(value, sent):
        print(f"failed {value}" if sent.exception() else f"acked {value} {sent.result().offset}")

    settings = {"enable_idempotence": True, "max_batch_size": 1}
    async with AIOKafkaProducer(bootstrap_servers=bootstrap, **settings) as producer:
        for number, step in enumerate(steps):
            value = f"value-{number}"
            if step == ".":
                await producer.flush()
            else:
                key = value.encode() if step == "k" else None
                sent = await producer.send(topic, value.encode(), key, partition=0)
                sent.add_done_callback(lambda sent, value=value: delivered(value, sent))


async def write(bootstrap, topic, idempotent):
    def delivered(value, sent):
        error = sent.exception()
        print(value, f"failed {error}" if error else f"acked {sent.result().offset}", flush=True)

    producers = {}
    settings = {"bootstrap_servers": bootstrap, "enable_idempotence": idempotent}
    while line := await asyncio.to_thread(sys.stdin.readline):
        writer, key, value, header, argument = line.split()
        if writer not in producers:
            producers[writer] = AIOKafkaProducer(**settings)
            await producers[writer].start()
        headers = [(header, argument.encode())]
        if not idempotent:
            headers.append(("quorate.writer.checks", b""))
        sent = await producers[writer].send(topic, value.encode(), key.encode(), 0, headers=headers)
        sent.add_done_callback(lambda sent, value=value: delivered(value, sent))


async def consume(bootstrap, topic):
    settings = {"auto_offset_reset": "earliest", **how_to_get_in()}
    consumer = AIOKafkaConsumer(bootstrap_servers=bootstrap, **settings)
    consumer.assign([TopicPartition(topic, 0)])
    await show(consumer)


async def show(consumer):
    await consumer.start()
    async for record in consumer:
        print(record.offset, record.value.decode(), flush=True)


async def subscribe(bootstrap, topic):
    settings = {
        "group_id": "readers",
        "auto_offset_reset": "earliest",
        "auto_commit_interval_ms": 200,
        **how_to_get_in(),
    }
    await show(AIOKafkaConsumer(topic, bootstrap_servers=bootstrap, **settings))


async def find(bootstrap, topic, time_ms):
    partition = TopicPartition(topic, 0)
    async with AIOKafkaConsumer(topic, bootstrap_servers=bootstrap, **how_to_get_in()) as consumer:
        found = await consumer.offsets_for_times({partition: time_ms})
        # Over TLS, this takes 30 s if a node does not answer the client's close_notify.
        await asyncio.wait_for(consumer.stop(), 10)
        print(found[partition].offset, flush=True)


if __name__ == "__main__":
    logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
    mode, servers, name = sys.argv[1:4]
    if mode == "produce":
        asyncio.run(produce(servers, name, int(sys.argv[4]), sys.argv[5] == "idempotent"))
    elif mode == "steps":
        asyncio.run(follow(servers, name, sys.argv[4]))
    elif mode == "write":
        asyncio.run(write(servers, name, sys.argv[4] == "idempotent"))
    elif mode == "subscribe":
        asyncio.run(subscribe(servers, name))
    elif mode == "time":
        asyncio.run(find(servers, name, int(sys.argv[4])))
    else:
        asyncio.run(consume(servers, name))

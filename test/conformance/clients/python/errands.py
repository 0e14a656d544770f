# SPDX-License-Identifier: Apache-2.0
"""Does the errands of errand_test.go with one client: errands.py CLIENT"""

import asyncio
import gc
import json
import ssl
import sys
import time
from contextlib import closing
from types import SimpleNamespace


def values(e):
    for i in range(e.Count):
        if i:
            time.sleep(e.PauseMs / 1000)
        yield b"x" * e.Size


def confluent(e):
    from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

    def check(error, _=None):
        if error and error.code() != KafkaError._PURGE_QUEUE:  # the commit tells why
            raise KafkaException(error)

    config = {
        "bootstrap.servers": e.Addr, "client.id": e.ClientID, "security.protocol": e.Protocol,
        "sasl.mechanism": e.Mechanism, "sasl.username": e.User, "sasl.password": e.Password,
        "ssl.ca.location": e.CA, "ssl.certificate.location": e.Cert, "ssl.key.location": e.Key,
        "group.id": e.Group, "transactional.id": e.Transaction, "error_cb": check,
        "oauth_cb": e.Mechanism == "OAUTHBEARER" and (lambda _: (e.Password, time.time() + 3600)),
    }
    config = {name: value for name, value in config.items() if value}
    if e.Group:
        with closing(Consumer(config | {"auto.offset.reset": "earliest", "enable.auto.commit": False})) as c:
            c.subscribe([e.Topic])
            for _ in range(e.Count):
                check(c.poll(e.TimeoutMs / 1000).error())
            c.commit(asynchronous=False)
        return
    p = Producer(config | {"message.timeout.ms": e.TimeoutMs} | ({"retries": 0} if e.PauseMs else {}))
    if e.Transaction:
        p.init_transactions()
        p.begin_transaction()
    for value in values(e):
        p.produce(e.Topic, value, on_delivery=check)
        while len(p):
            p.poll(0.1)  # flush would not end at a refused login
    if e.Transaction:
        p.commit_transaction()


def settings(e, tokens):
    """The arguments that kafka-python and aiokafka have in common."""
    context = ssl.create_default_context(cafile=e.CA) if e.CA else None
    if e.Cert:
        context.load_cert_chain(e.Cert, e.Key)
    return dict(
        bootstrap_servers=e.Addr, client_id=e.ClientID, security_protocol=e.Protocol, ssl_context=context,
        sasl_mechanism=e.Mechanism or "PLAIN", sasl_plain_username=e.User, sasl_plain_password=e.Password,
        sasl_oauth_token_provider=tokens,
    )


def kafka_python(e):
    from kafka import KafkaConsumer, KafkaProducer
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Tokens(AbstractTokenProvider):
        def token(self):
            return e.Password

    config = settings(e, Tokens()) | {"bootstrap_timeout_ms": e.TimeoutMs}
    if e.Group:
        config |= {"auto_offset_reset": "earliest", "enable_auto_commit": False, "consumer_timeout_ms": e.TimeoutMs}
        with closing(KafkaConsumer(e.Topic, group_id=e.Group, **config)) as c:
            for _ in range(e.Count):
                next(c)
            c.commit()
        return
    if e.PauseMs:
        config |= {"retries": 0, "enable_idempotence": False}
    with closing(KafkaProducer(transactional_id=e.Transaction or None, max_block_ms=e.TimeoutMs, **config)) as p:
        if e.Transaction:
            p.init_transactions()
            p.begin_transaction()
        for value in values(e):
            p.send(e.Topic, value).get()
        if e.Transaction:
            p.commit_transaction()


async def aio_kafka(e):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
    from aiokafka.abc import AbstractTokenProvider

    class Tokens(AbstractTokenProvider):
        async def token(self):
            return e.Password

    config = settings(e, Tokens())
    if e.Group:
        config |= {"auto_offset_reset": "earliest", "enable_auto_commit": False}
        async with AIOKafkaConsumer(e.Topic, group_id=e.Group, **config) as c:
            for _ in range(e.Count):
                await c.getone()
            await c.commit()
        return
    async with AIOKafkaProducer(transactional_id=e.Transaction or None, **config) as p:
        if e.Transaction:
            await p.begin_transaction()
        for value in values(e):
            await p.send_and_wait(e.Topic, value)
        if e.Transaction:
            await p.commit_transaction()


run = {
    "confluent-kafka": confluent,
    "kafka-python": kafka_python,
    "aiokafka": lambda e: asyncio.run(asyncio.wait_for(aio_kafka(e), e.TimeoutMs / 1000)),
}[sys.argv[1]]

for line in sys.stdin:
    failure = ""
    try:
        run(SimpleNamespace(**json.loads(line)))
    except Exception as error:  # whatever a client raises
        while error:
            failure += f"{error!r} "
            error = error.__cause__
    gc.collect()  # a refused producer of librdkafka goes on logging in until it is freed
    print(json.dumps(failure), flush=True)

// SPDX-License-Identifier: Apache-2.0

// Does the errands of errand_test.go with kafkajs, which is looked for in the folder of NODE_PATH.
'use strict'

const { readFileSync } = require('node:fs')
const { createInterface } = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')
const { Kafka, logLevel } = require('kafkajs')

function connect(e) {
  const file = (name) => (name ? readFileSync(name) : undefined)
  const oauthBearerProvider = async () => ({ value: e.Password })
  return new Kafka({
    brokers: [e.Addr],
    clientId: e.ClientID,
    logLevel: logLevel.NOTHING,
    connectionTimeout: e.TimeoutMs,
    reauthenticationThreshold: 1000, // the default is longer than the test's sessions
    retry: { initialRetryTime: 50, retries: e.PauseMs ? 0 : 5 },
    ssl: e.CA ? { ca: file(e.CA), cert: file(e.Cert), key: file(e.Key) } : undefined,
    sasl: e.Mechanism ? { mechanism: e.Mechanism, username: e.User, password: e.Password, oauthBearerProvider } : undefined,
  })
}

async function read(consumer, e) {
  await consumer.subscribe({ topic: e.Topic, fromBeginning: true })
  let left = e.Count
  await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
    consumer.run({ eachMessage: async () => --left || resolve() }).catch(reject)
  })
}

async function write(producer, e) {
  const sender = e.Transaction ? await producer.transaction() : producer
  for (let i = 0; i < e.Count; i++) {
    if (i) await sleep(e.PauseMs)
    await sender.send({ topic: e.Topic, messages: [{ value: 'x'.repeat(e.Size) }] })
  }
  if (e.Transaction) await sender.commit()
}

async function run(e) {
  const client = e.Group
    ? connect(e).consumer({ groupId: e.Group, maxWaitTimeInMs: 200 })
    : connect(e).producer({ transactionalId: e.Transaction || undefined })
  try {
    await client.connect()
    await (e.Group ? read : write)(client, e)
    return ''
  } catch (error) {
    return `${error.name}: ${error.message}`
  } finally {
    await client.disconnect()
  }
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await run(JSON.parse(line))))
  }
}

main()

// SPDX-License-Identifier: Apache-2.0

// The client of KafkaJS on the registry whose URL is the argument.
const assert = require('node:assert/strict')
const {SchemaRegistry} = require('@kafkajs/confluent-schema-registry')

const client = () => new SchemaRegistry({host: process.argv[2]}) // with an empty cache

const schemas = {
  AVRO: type => JSON.stringify({type: 'record', name: 'Order', namespace: 'shop', fields: [{name: 'item', type: type ?? 'int'}]}),
  JSON: type => JSON.stringify({type: 'object', properties: {item: {type: type ?? 'integer'}}}),
  PROTOBUF: type => `syntax = "proto3"; package shop; message Order { ${type ?? 'int32'} item = 1; }`,
}

async function main() {
  for (const [type, text] of Object.entries(schemas)) {
    const schema = {type, schema: text('string')}
    const {id} = await client().register(schema, {subject: type})
    assert.equal((await client().decode(await client().encode(id, {item: 'tea'}))).item, 'tea')
    assert.equal(await client().getLatestSchemaId(type), id)
    assert.equal(await client().getRegistryIdBySchema(type, schema), id)
    await assert.rejects(client().register({type, schema: text()}, {subject: type}), {status: 409})
  }
  const {id} = await client().register({
    type: 'PROTOBUF',
    schema: 'syntax = "proto3"; package shop; import "order.proto"; message Cart { Order order = 1; }',
    references: [{name: 'order.proto', subject: 'PROTOBUF', version: 1}],
  }, {subject: 'carts'})
  assert.equal((await client().decode(await client().encode(id, {order: {item: 'tea'}}))).order.item, 'tea')
}

main()

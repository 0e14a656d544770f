// SPDX-License-Identifier: Apache-2.0

// Confluent's client and serializers on the registry whose URL is the argument.
const assert = require('node:assert/strict')
const sr = require('@confluentinc/schemaregistry')
const {create} = require('@bufbuild/protobuf')
const {ApiSchema} = require('@bufbuild/protobuf/wkt')

const client = () => new sr.SchemaRegistryClient({baseURLs: [process.argv[2]]}) // with an empty cache
const record = (...names) => ({schema: JSON.stringify({type: 'record', name: 'Order', fields: names.map(name => ({name, type: 'string'}))})})

async function roundTrip(format, config, value) {
  const serializer = new sr[`${format}Serializer`](client(), sr.SerdeType.VALUE, config)
  serializer.registry?.add(ApiSchema)
  const headers = {}
  const bytes = await serializer.serialize(format, value, headers)
  const read = await new sr[`${format}Deserializer`](client(), sr.SerdeType.VALUE, {}).deserialize(format, bytes, headers)
  assert.equal(read.name, value.name)
}

async function main() {
  for (const config of [{autoRegisterSchemas: true}, {}, {useLatestVersion: true}, {schemaIdSerializer: sr.HeaderSchemaIdSerializer}]) {
    await roundTrip('Avro', config, {name: 'tea'})
    await roundTrip('Json', config, {name: 'tea'})
    await roundTrip('Protobuf', config, create(ApiSchema, {name: 'tea'}))
  }
  const c = client()
  const id = await c.register('orders', record('a'))
  assert.equal(await client().getId('orders', record('a')), id)
  assert.equal(await c.testSubjectCompatibility('orders', record('a', 'b')), false)
  await assert.rejects(c.register('orders', record('a', 'b')), {status: 409})
  await c.updateCompatibility('orders', sr.Compatibility.FORWARD)
  assert.equal((await c.getConfig('orders')).compatibilityLevel, 'FORWARD')
  await c.register('orders', record('a', 'b'))
  assert.deepEqual(await c.deleteSubject('orders'), [1, 2])
  assert.deepEqual(await c.deleteSubject('orders', true), [1, 2])
  await assert.rejects(c.getAllVersions('orders'), {errorCode: 40401})
}

main().then(() => process.exit(0))

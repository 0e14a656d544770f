# SPDX-License-Identifier: Apache-2.0
"""Confluent's client and serializers on the registry whose URL is the argument."""
import json
import sys

from confluent_kafka import schema_registry as sr
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.api.metric_pb2 import MetricDescriptor  # its file imports others


def client(prefix=""):
    """Returns a client with an empty cache."""
    return sr.SchemaRegistryClient({"url": sys.argv[1] + prefix})


def equal(got, want):
    assert got == want, f"got {got!r}, want {want!r}"


def refused(code, call, *args):
    try:
        call(*args)
    except sr.SchemaRegistryError as e:
        return equal(e.error_code, code)
    raise AssertionError(f"no error {code}")


def round_trip(topic, serializer, deserializer, value):
    context = SerializationContext(topic, MessageField.VALUE, [])
    equal(deserializer(serializer(value, context), context), value)


def record(name, *fields):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields]})


order, wider = record("Order", ("item", "string")), sr.Schema(record("Order", ("item", "string"), ("n", "int")))
shape = json.dumps({"title": "Order", "type": "object", "properties": {"item": {"type": "string"}}})
tea = {"item": "green tea"}

for prefix in ("", "/contexts/.python"):
    for conf in (
        {},
        {"auto.register.schemas": False},
        {"auto.register.schemas": False, "use.latest.version": True},
        {"schema.id.serializer": sr.header_schema_id_serializer},
    ):
        round_trip("avro", AvroSerializer(client(prefix), order, conf=conf), AvroDeserializer(client(prefix)), tea)
        round_trip("json", JSONSerializer(shape, client(prefix), conf=conf), JSONDeserializer(None, schema_registry_client=client(prefix)), tea)
        round_trip("proto", ProtobufSerializer(MetricDescriptor, client(prefix), conf),
                   ProtobufDeserializer(MetricDescriptor, {}, client(prefix)), MetricDescriptor(name="green tea"))

c = client()
equal(c.get_versions("proto-value"), [1])
equal(c.get_contexts(), [".", ".python"])
cart = sr.Schema(record("Cart", ("order", "Order")), "AVRO", [sr.SchemaReference("Order", "avro-value", 1)])
round_trip("carts", AvroSerializer(client(), cart), AvroDeserializer(client()), {"order": tea})
equal(c.get_referenced_by("avro-value", 1), [c.get_latest_version("carts-value").schema_id])
refused(42206, c.delete_subject, "avro-value")

equal(c.test_compatibility("avro-value", wider), False)
refused(40901, c.register_schema, "avro-value", wider)
c.set_config("avro-value", sr.ServerConfig(compatibility=sr.ConfigCompatibilityLevel.FORWARD))
equal(c.get_compatibility("avro-value"), "FORWARD")
equal(c.get_subjects_by_schema_id(c.register_schema("avro-value", wider)), ["avro-value"])
c.delete_config("avro-value")

c.register_schema("owned", sr.Schema(order, metadata=sr.Metadata(None, sr.MetadataProperties({"owner": "ann"}), None)))
equal(client().get_latest_with_metadata("owned", {"owner": "ann"}).version, 1)
c.update_mode("owned", "READONLY")
refused(42205, c.delete_subject, "owned")
c.delete_mode("owned")
equal(c.delete_subject("owned"), [1])
equal(c.get_subjects(deleted_only=True), ["owned"])
equal(c.delete_subject("owned", permanent=True), [1])
refused(40401, c.get_versions, "owned")

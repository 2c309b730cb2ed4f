"""Writes and reads orders with Confluent's client and its serializers, as a user's programs do.

    client.py BROKERS REGISTRY FORMAT TOPIC register   registers the newest schemas for the topic
    client.py BROKERS REGISTRY FORMAT TOPIC write      writes an order for each line of input: VERSION CUSTOMER NUMBER
    client.py BROKERS REGISTRY FORMAT TOPIC read       prints key and value of all committed records

Version 2 has another schema for the key, and the field note in the value. Each value uses a second schema, by a reference.
"""

import json
import sys
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format, timestamp_pb2
from google.type import money_pb2

NEWEST = 2

# By default the client ends up with the same subjects, but first asks for the associations of the topic. Apicurio 3.3.3 has no
# such path, and leaves one of some hundred requests for an unknown path unanswered. The client would wait for ever.
BY_TOPIC = {"subject.name.strategy.type": "TOPIC"}


@dataclass
class Codec:
    """Turns the keys or the values of one version into bytes, and back."""

    write: Callable[[dict[str, Any], SerializationContext], bytes]
    read: Callable[[bytes, SerializationContext], Any]


@dataclass
class Format:
    """The schemas of one version, and the fields that all its orders have alike."""

    key: Codec
    value: Codec
    fields: dict[str, Any]


def reference(registry: SchemaRegistryClient, name: str, schema: Schema) -> SchemaReference:
    registry.register_schema(name, schema)
    return SchemaReference(name, name, 1)


def avro(registry: SchemaRegistryClient, version: int) -> Format:
    def record(name: str, **fields: Any) -> str:
        listed = [{"name": field, "type": kind} for field, kind in fields.items()]
        return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": listed})

    def codec(schema: Schema) -> Codec:
        return Codec(AvroSerializer(registry, schema, conf=BY_TOPIC), AvroDeserializer(registry, conf=BY_TOPIC))

    address = reference(registry, "shop.Address", Schema(record("Address", city="string"), "AVRO"))
    order = record(
        "Order",
        number="int",
        to="shop.Address",
        total={"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
        at={"type": "long", "logicalType": "timestamp-millis"},
        **({"note": ["null", "string"]} if version > 1 else {}),
    )
    key = record("Key", id="long" if version > 1 else "int")
    fields = {"total": Decimal("12.30"), "at": datetime(2026, 2, 1, 4, 15, tzinfo=UTC)}
    return Format(codec(Schema(key, "AVRO")), codec(Schema(order, "AVRO", [address])), fields)


def protobuf(registry: SchemaRegistryClient, version: int) -> Format:
    pool = descriptor_pool.DescriptorPool()
    for known in (timestamp_pb2, money_pb2):
        pool.AddSerializedFile(known.DESCRIPTOR.serialized_pb)

    def file(name: str, text: str) -> None:
        head = f'name: "{name}" package: "shop" syntax: "proto3" '
        pool.Add(text_format.Parse(head + text, descriptor_pb2.FileDescriptorProto()))

    def field(name: str, number: int, kind: str) -> str:
        typed = f'type: TYPE_MESSAGE type_name: "{kind}"' if kind.startswith(".") else f"type: TYPE_{kind}"
        return f'field {{ name: "{name}" number: {number} label: LABEL_OPTIONAL {typed} }} '

    def codec(name: str) -> Codec:
        message = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
        write, read = ProtobufSerializer(message, registry, BY_TOPIC), ProtobufDeserializer(message, BY_TOPIC)
        return Codec(
            lambda value, context: write(json_format.ParseDict(value, message()), context),
            lambda data, context: json_format.MessageToDict(read(data, context)),
        )

    file("key.proto", f'message_type {{ name: "Key" {field("id", 1, "INT64" if version > 1 else "INT32")} }}')
    file("address.proto", f'message_type {{ name: "Address" {field("city", 1, "STRING")} }}')
    order = field("number", 1, "INT32") + field("to", 2, ".shop.Address") + field("total", 3, ".google.type.Money")
    order += field("at", 4, ".google.protobuf.Timestamp") + (field("note", 5, "STRING") if version > 1 else "")
    imports = 'dependency: ["address.proto", "google/type/money.proto", "google/protobuf/timestamp.proto"] '
    # The order is the second message, so that its records have an index.
    file("order.proto", imports + f'message_type {{ name: "Cancelled" }} message_type {{ name: "Order" {order} }}')
    fields = {"total": {"currencyCode": "EUR", "units": 12}, "at": "2026-02-01T04:15:00Z"}
    return Format(codec("shop.Key"), codec("shop.Order"), fields)


def json_schema(registry: SchemaRegistryClient, version: int) -> Format:
    def record(title: str, **fields: Any) -> str:
        return json.dumps({"title": title, "type": "object", "properties": fields, "additionalProperties": False})

    def codec(schema: Schema) -> Codec:
        write = JSONSerializer(schema, registry, conf=BY_TOPIC)
        return Codec(write, JSONDeserializer(schema, schema_registry_client=registry, conf=BY_TOPIC))

    address = reference(registry, "address.json", Schema(record("Address", city={"type": "string"}), "JSON"))
    order = record(
        "Order",
        number={"type": "integer"},
        to={"$ref": "address.json"},
        total={"type": "number"},
        **({"note": {"type": "string"}} if version > 1 else {}),
    )
    key = record("Key", id={"type": "integer", "minimum": -version})
    return Format(codec(Schema(key, "JSON")), codec(Schema(order, "JSON", [address])), {"total": 12.3})


def serialize(topic: str, schemas: Format, version: int, customer: int, number: int) -> tuple[bytes, bytes]:
    """Registers the schemas too, if the topic does not have them."""
    order = {"number": number, "to": {"city": "Köln"}, **schemas.fields, **({"note": "new"} if version > 1 else {})}
    return (
        schemas.key.write({"id": customer}, SerializationContext(topic, MessageField.KEY)),
        schemas.value.write(order, SerializationContext(topic, MessageField.VALUE)),
    )


def write(brokers: str, topic: str, versions: dict[int, Format]) -> None:
    producer = Producer({"bootstrap.servers": brokers, "enable.idempotence": True})
    results: list[KafkaError | None] = []
    for line in sys.stdin:
        version, customer, number = map(int, line.split())
        key, value = serialize(topic, versions[version], version, customer, number)
        # By the customer, not by the key's bytes: those change with its schema, and the order of a customer's records would be lost.
        partition = customer % len(producer.list_topics(topic).topics[topic].partitions)
        producer.produce(topic, value, key, partition, on_delivery=lambda error, _: results.append(error))
    producer.flush()
    for error in filter(None, results):
        raise KafkaException(error)


def read(brokers: str, topic: str, schemas: Format) -> None:
    consumer = Consumer({"bootstrap.servers": brokers, "group.id": topic, "enable.partition.eof": True})
    unread = set(consumer.list_topics(topic).topics[topic].partitions)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
    while unread:
        record = consumer.poll()
        if record.error() is None:
            key = schemas.key.read(record.key(), SerializationContext(topic, MessageField.KEY))
            value = schemas.value.read(record.value(), SerializationContext(topic, MessageField.VALUE))
            print(key["id"], json.dumps(value, default=str, ensure_ascii=False, separators=(",", ":")))
        elif record.error().code() == KafkaError._PARTITION_EOF:
            unread.discard(record.partition())
        else:
            raise KafkaException(record.error())
    consumer.close()


def main(brokers: str, url: str, name: str, topic: str, command: str) -> None:
    registry = SchemaRegistryClient({"url": url})
    schemas = {"avro": avro, "protobuf": protobuf, "json": json_schema}[name]
    versions = {version: schemas(registry, version) for version in (1, NEWEST)}
    if command == "register":
        serialize(topic, versions[NEWEST], NEWEST, 1, 1)
    elif command == "write":
        write(brokers, topic, versions)
    else:
        read(brokers, topic, versions[NEWEST])


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Converts values with the real libraries for protobuf and MessagePack, like `oracle gob-convert`.

Encodes each request {"type", "value"} to hex, and decodes each {"type", "hex"}. A value that the
application would reject yields {"error"}.
"""

import json
import sys

import msgpack
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

Field = descriptor_pb2.FieldDescriptorProto


def message_class(name, second_type):
    file = descriptor_pb2.FileDescriptorProto(name=name, syntax="proto3")
    fields = file.message_type.add(name=name).field
    fields.add(name="f1", number=1, type=Field.TYPE_STRING, label=Field.LABEL_OPTIONAL)
    fields.add(name="f2", number=2, type=second_type, label=Field.LABEL_OPTIONAL)
    fields.add(name="f3", number=3, type=Field.TYPE_STRING, label=Field.LABEL_REPEATED)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    descriptor = pool.FindMessageTypeByName(name)
    if hasattr(message_factory, "GetMessageClass"):
        return message_factory.GetMessageClass(descriptor)
    return message_factory.MessageFactory(pool).GetPrototype(descriptor)


MESSAGES = {
    "server": message_class("Server", Field.TYPE_INT64),
    "label": message_class("Label", Field.TYPE_STRING),
}
# The type of the member N in each type of MessagePack.
NUMBERS = {"task": int, "score": float, "counts": int}


def encode(name, value):
    if name in MESSAGES:
        fields = {"f" + number: field for number, field in value.items()}
        return MESSAGES[name](**fields).SerializeToString()
    if "N" in value:
        value["N"] = NUMBERS[name](value["N"])
    return msgpack.packb(value)


def decode(name, stored):
    if name in MESSAGES:
        message = MESSAGES[name].FromString(stored)
        return {"1": message.f1, "2": message.f2, "3": list(message.f3)}
    value = msgpack.unpackb(stored)
    if name != "counts" and not isinstance(value.get("N", NUMBERS[name]()), NUMBERS[name]):
        raise TypeError(f"N is {value['N']!r}")
    return value


def answer(request):
    if "value" in request:
        return encode(request["type"], request["value"]).hex()
    try:
        return decode(request["type"], bytes.fromhex(request["hex"]))
    except Exception as error:
        return {"error": repr(error)}


json.dump([answer(request) for request in json.load(sys.stdin)], sys.stdout)

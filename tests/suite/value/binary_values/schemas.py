"""Edits random protobuf messages through their JSON, and judges the results with Google's library.

schemas.rs runs this script, and answers its requests: one JSON line each way.
"""

import collections
import copy
import json
import os
import random
import struct
import sys

from google.protobuf import descriptor_pb2, descriptor_pool, message, message_factory

Type = descriptor_pb2.FieldDescriptorProto
SIGNED = [Type.TYPE_INT32, Type.TYPE_INT64]
UNSIGNED = [Type.TYPE_UINT32, Type.TYPE_UINT64]
ZIGZAG = [Type.TYPE_SINT32, Type.TYPE_SINT64]
FIXED = {
    Type.TYPE_DOUBLE: "<d",
    Type.TYPE_FLOAT: "<f",
    Type.TYPE_FIXED32: "<I",
    Type.TYPE_SFIXED64: "<q",
}
SCALARS = SIGNED + UNSIGNED + ZIGZAG + list(FIXED) + [Type.TYPE_BOOL, Type.TYPE_BYTES]
LETTERS = "abcdefghijklmnopqrstuvwxyz0123456789/.:-_ é"

# libprotobuf logs each string that it rejects. Python's own errors stay visible.
sys.stderr = os.fdopen(os.dup(2), "w")
os.dup2(os.open(os.devnull, os.O_WRONLY), 2)

rng = random.Random(int(sys.argv[1]))


def ask(**request):
    print(json.dumps(request), flush=True)
    return json.loads(sys.stdin.readline())


def random_schema():
    """Returns a message class. Each of its types refers only to later ones."""
    file = descriptor_pb2.FileDescriptorProto(name="random.proto", syntax="proto3")
    for level in range(4):
        fields = file.message_type.add(name=f"M{level}").field
        count = rng.randint(3, 7) if level == 0 else rng.randint(1, 3)
        for number in sorted(rng.sample(range(1, 18), count)):
            field = fields.add(name=f"f{number}", number=number)
            field.label = Type.LABEL_REPEATED if rng.random() < 0.2 else Type.LABEL_OPTIONAL
            field.type = rng.choice([Type.TYPE_STRING, rng.choice(SCALARS)])
            if level < 3 and rng.random() < 0.3:
                field.type = Type.TYPE_MESSAGE
                field.type_name = f".M{rng.randint(level + 1, 3)}"
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    root = pool.FindMessageTypeByName("M0")
    if hasattr(message_factory, "GetMessageClass"):
        return message_factory.GetMessageClass(root)
    return message_factory.MessageFactory(pool).GetPrototype(root)


def random_scalar(field):
    """Returns a value other than the default, which proto3 omits."""
    text = "".join(rng.choices(LETTERS, k=rng.choice([2, 5, 9, 13, 20, 33, 60, 130])))
    number = rng.choice([1, 20, 65, 100, rng.randint(1, 1 << 30)])
    if field.type == Type.TYPE_STRING:
        return text
    if field.type == Type.TYPE_BYTES:
        return rng.choice([text.encode(), rng.randbytes(8)])
    if field.type == Type.TYPE_BOOL:
        return True
    is_signed = field.type not in UNSIGNED + [Type.TYPE_FIXED32]
    return -number if is_signed and rng.random() < 0.15 else number


def is_repeated(field):
    return field.label == Type.LABEL_REPEATED


def fill(record):
    for field in record.DESCRIPTOR.fields:
        if rng.random() < 0.2:
            continue
        stored = getattr(record, field.name)
        for _ in range(rng.randint(1, 3) if is_repeated(field) else 1):
            if field.type == Type.TYPE_MESSAGE:
                fill(stored.add() if is_repeated(field) else stored)
            elif is_repeated(field):
                stored.append(random_scalar(field))
            else:
                setattr(record, field.name, random_scalar(field))


def typed(field, value, is_stored):
    """Returns the JSON that a user types. The manual tells how to change a stored zigzag or
    fixed-width number. Half of the users ignore that, except where boltfs cannot notice: a positive
    zigzag number looks like any integer."""
    if field.type == Type.TYPE_BYTES:
        return "0x" + value.hex()
    if is_stored and field.type in ZIGZAG and (value > 0 or rng.random() < 0.5):
        return 2 * value if value > 0 else -2 * value - 1
    if is_stored and field.type in FIXED and rng.random() < 0.5:
        return "0x" + struct.pack(FIXED[field.type], value).hex()
    return value


def edit(record, view, is_in_list=False):
    """Makes one edit in `record`, and the same in its JSON `view`. Returns the kind of the edit and
    the new JSON, or None."""
    field = rng.choice(list(record.DESCRIPTOR.fields))
    name = str(field.number)
    stored = getattr(record, field.name)
    if isinstance(view, str) and view:
        # A nested message is shown as a string. The user replaces a word that is visible there.
        if field.type == Type.TYPE_MESSAGE and not is_repeated(field) and stored.ByteSize():
            return edit(stored, view)
        if field.type != Type.TYPE_STRING or is_repeated(field):
            return None
        if not stored or view.startswith("0x") or view.count(stored) != 1:
            return None
        new = rng.choice([random_scalar(field), stored[::-1]])
        setattr(record, field.name, new)
        return "string in a message that is shown as text", view.replace(stored, new)
    if not isinstance(view, dict):
        return None
    if name in view and rng.random() < 0.1:
        record.ClearField(field.name)
        del view[name]
        return "deleted field", view
    if field.type == Type.TYPE_MESSAGE and not is_repeated(field):
        result = edit(stored, view.get(name, {}), is_in_list)
        return result and (result[0], {**view, name: result[1]})
    if field.type == Type.TYPE_MESSAGE:
        if not stored:
            return None
        items = view[name] if len(stored) > 1 else [view[name]]
        index = rng.randrange(len(stored))
        if rng.random() < 0.5:
            stored.add().CopyFrom(stored[index])
            items.append(copy.deepcopy(items[index]))
            index = -1
        result = edit(stored[index], items[index], is_in_list=True)
        if result:
            items[index] = result[1]
        return result and (result[0], {**view, name: items})
    new = random_scalar(field)
    kind = {Type.TYPE_STRING: "string", Type.TYPE_BYTES: "bytes", Type.TYPE_BOOL: "boolean"}
    kind = kind.get(field.type, "number")
    if is_repeated(field):
        stored.append(new)
        view[name] = [typed(field, item, False) for item in stored]
        return f"appended {kind}", view
    is_stored = name in view
    setattr(record, field.name, new)
    # Another item of a list may have the field, which then counts as stored.
    view[name] = typed(field, new, is_stored or is_in_list)
    return f"{'changed' if is_stored else 'new'} {kind}", view


def reads_as(encoded, expected):
    try:
        read = type(expected).FromString(bytes.fromhex(encoded))
    except message.DecodeError:
        return False
    # The result also contains the fields that the library did not recognize.
    return read.SerializeToString() == expected.SerializeToString()


counts = collections.defaultdict(collections.Counter)
for _ in range(int(sys.argv[2])):
    schema = random_schema()
    for _ in range(10):
        record = schema()
        fill(record)
        stored = record.SerializeToString().hex()
        view = ask(stored=stored)
        result = isinstance(view, dict) and edit(record, view)
        if not result:
            continue
        kind, view = result
        saved = ask(stored=stored, edited=json.dumps(view))
        if "encoded" in saved:
            assert reads_as(saved["encoded"], record), f"misread: {kind}: {stored} {view}"
            outcome = "stored"
        elif "guessed" in saved:
            is_right = reads_as(saved["guessed"], record)
            outcome = "refused, harmless" if is_right else "refused, harmful"
        else:
            outcome = "refused, no encoding"
        counts[kind][outcome] += 1
        counts["all"][outcome] += 1
ask(counts=counts)

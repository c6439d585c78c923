"""The states that etcd really had during a recording."""

import itertools
import re
import time
from collections import namedtuple

from etcd import digest, entry

# Every value starts with this mark, so that it can be found in a corrupted file.
VALUE_MARK = "VAL:"

# `value` has the form of `etcd.entry`, or is None for a deletion.
Event = namedtuple("Event", "time revision key value")


class History:
    def __init__(self, revision, keys):
        self.first_revision = revision
        self.first_keys = keys
        self.events = []
        # All times are those of time.monotonic.
        self.compactions = []
        self.start = self.end = time.monotonic()

    def follow(self, watch):
        for event in watch:
            key, value = entry(event["kv"])
            if event.get("type") == "DELETE":
                value = None
            revision = int(event["kv"]["mod_revision"])
            self.events.append(Event(time.monotonic(), revision, key, value))

    def acknowledged(self, cut):
        """Returns the last revision that a client had seen at the time `cut`."""
        seen = (event.revision for event in self.events if event.time < cut)
        return max(seen, default=self.first_revision)

    def states(self):
        """Yields each revision, its keys (one dictionary, changed in place) and those it wrote."""
        keys = dict(self.first_keys)
        yield self.first_revision, keys, list(keys)
        for revision, events in itertools.groupby(self.events, lambda event: event.revision):
            changed = []
            for event in events:
                changed.append(event.key)
                if event.value is None:
                    del keys[event.key]
                else:
                    keys[event.key] = event.value
            yield revision, keys, changed

    def nearest(self, served):
        """Returns the newest revision that differs least from `served`, and the differing keys."""
        wrong, best_revision, best_wrong = set(served), None, None
        for revision, keys, changed in self.states():
            for key in changed:
                if keys.get(key) == served.get(key):
                    wrong.discard(key)
                else:
                    wrong.add(key)
            if best_wrong is None or len(wrong) <= len(best_wrong):
                best_revision, best_wrong = revision, set(wrong)
        return best_revision, sorted(best_wrong)

    def is_recoverable(self, directory, last_revision):
        """Returns True if the files still have every value of a state up to `last_revision`."""
        found, missing = digests_of_values(directory), set()
        for revision, keys, changed in self.states():
            for key in changed:
                if key in keys and keys[key][0] not in found:
                    missing.add(key)
                else:
                    missing.discard(key)
            if not missing and revision <= last_revision:
                return True
        return False


def digests_of_values(directory):
    """Searches the bytes of the database and the WAL for values, without parsing the files."""
    found = set()
    for path in [*directory.glob("member/snap/db"), *directory.glob("member/wal/*.wal")]:
        data = path.read_bytes()
        for mark in re.finditer(VALUE_MARK.encode(), data):
            start = mark.start()
            found.add(digest(data[start : start + length_before(data, start)]))
    return found


def length_before(data, end):
    """Decodes the protobuf varint of up to 3 bytes that ends at `end`. A tag precedes it."""
    length = data[end - 1]
    for byte in (data[end - 2], data[end - 3]):
        if byte < 0x80:
            break
        length = length << 7 | byte & 0x7F
    return length

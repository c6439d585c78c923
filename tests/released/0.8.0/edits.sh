# The edits in killed/ and exported/, which 0.8.0 showed with `--int --values all`. committed.db is
# the result of its own commit. This file is a record: no test runs it.

# Numeric keys: an edit, a copy over a key, a move, and a deletion.
sed -i s/failed/pending/ jobs/2
cp jobs/1 jobs/4
mv jobs/3 jobs/0
rm posts/3

# Numeric values: an edit, and a partial write, whose offset refers to the decimal.
echo 1000 >settings/schema
printf 5 | dd of=settings/schema bs=1 seek=1 conv=notrunc status=none

# New numbers, as names of keys and of a bucket, and as values. The last one is the largest.
mkdir -p counters/7
echo 0 >counters/7/1
echo 256 >counters/7/256
echo 72057594037927935 >counters/7/72057594037927935

# Decimals that stay text: an escaped name, and a value that replaces text.
printf answer >settings/%342
printf 1984 >settings/title

# One edit in each other format: protobuf, MessagePack, JSON after a prefix, and Go's time.
sed -i 's/mail.example.net/smtp.example.org/; s/25/587/' settings/smtp
sed -i s/alice/alexandra/ formats/msgpack
sed -i s/10.20.0/192.168.77/ formats/prefixed
echo '"2020-02-29T12:00:00Z"' >formats/time

# A moved bucket, whose binary keys are no numbers.
mv posts_by_author index

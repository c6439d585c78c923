# The edits in killed/ and exported/, which 0.5.0 showed with `--values all`. committed.db is the
# result of its own commit. This file is a record: no test runs it.

# One edit in each format: gob, protobuf, MessagePack, JSON after a prefix, and Go's time.
sed -i s/failed/pending/ jobs/0x0000000000000002
sed -i 's/mail.example.net/smtp.example.org/; s/25/587/' settings/smtp
sed -i s/alice/alexandra/ formats/msgpack
sed -i s/10.20.0/192.168.77/ formats/prefixed
echo '"2020-02-29T12:00:00Z"' >formats/time

# A partial write, whose offset refers to the JSON.
printf wash | dd of=tasks/dust bs=1 seek=13 conv=notrunc status=none

# New keys, whose encoding comes from other values.
sed s/sweep/polish/ tasks/sweep >tasks/polish
echo 2 >ratios/c
mkdir archive done
cp tasks/sweep archive/sweep
mv tasks/mop done/mop
sed -i s/home/office/ done/mop

# A gob field in hex, and a pointer that 0.5.0 wrongly committed as nil.
sed -i s/0x0a000001/0x0a000009/ limits/address
sed -i s/true/false/ limits/switch

# 0.5.0 showed the last time of the year 9999 in hex.
cp limits/forever archive/forever
sed -i 's/"Limit": 5/"Limit": 6/' limits/forever
sed -i s/alice/carol/ formats/never

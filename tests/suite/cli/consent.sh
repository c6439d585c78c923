# Mistakes that break different rules. Each has a function that prints the dump line of its key number $1,
# and one that makes the mistake in that key, in the bucket's directory of a mount with --values all.

line() { printf '{"path":"%s",%s}\n' "$@"; }
binary() { line $1 "\"base64\":\"$(base64 -w0)\""; }

key_emptied() { line emptied/k$1 '"text":"some text"'; }
break_emptied() { : >k$1; }

key_json() { line json/k$1 '"json":{"name":"value"}'; }
break_json() { sed -i 's/"value"/value/' k$1; }

key_quoted() { line quoted/k$1 '"json":{"port":80}'; }
break_quoted() { sed -i 's/80/"80"/' k$1; }

key_rounded() { line rounded/k$1 '"json":{"id":9007199254740993}'; }
break_rounded() { sed -i 's/993/992/' k$1; }

key_leftover() { line leftover/k$1 '"text":"some text"'; }
break_leftover() { cp k$1 k$1~; }

key_ids() { line "ids/$(printf '0x%016x' $1)" '"text":"some text"'; }
break_ids() { printf 'some text' >$((100 + $1)); }

key_format() { line format/k$1 "\"json\":{\"number\":$1}"; }
break_format() { printf '{"other":' >new$1; }

key_compressed() { printf 'some text' | gzip -n | binary compressed/k$1; }
break_compressed() { printf more >>k$1; }

key_resized() { printf '\377\376\7\0\1a long enough text\0\377' | binary resized/k$1; }
break_resized() { LC_ALL=C sed -i 's/long/very long/' k$1; }

key_replaced() { printf '\377\376\7\0\1a long enough text\0\377' | binary replaced/k$1; }
break_replaced() { LC_ALL=C sed -i 's/\xff/\xef\xbf\xbd/g; s/\xfe/\xef\xbf\xbd/' k$1; }

# The encoding of a new protobuf number is a guess, which only --force accepts.
key_guessed() { printf '\n\20mail.example.net\20\31' | binary guessed/k$1; }
break_guessed() { printf '{"1":"mail.example.net","2":25,"3":30}' >k$1; }

# create MISTAKE...: creates the database, with 14 keys for each mistake.
create() {
    for mistake; do
        for number in {1..14}; do key_$mistake $number; done
    done | boltfs load db
}

# make MISTAKE COUNT...: makes each mistake in its first COUNT keys of the mount.
make() {
    while (($#)); do
        cd "$BOLTFS_MOUNT/$1"
        for number in $(seq $2); do break_$1 $number; done
        shift 2
    done
}

# Each line is a filter for record.json whose result is that of jq, or fails as in jq.
.
.name, .meta.labels.app, ."status", .["id"]
.missing?, .none.deeper?, .items[0].sku, .items[-1].sku, .items[9]
.n[1:3], .n[:-2], .n[4:], .name[1:5], .n[10:], .n[3:1]
[.tags[]], [.meta[]], [.id[]?]
[..|numbers]
[.items[] | .sku, .count]
[.items[].gift]
[.n[0, 2]], [.items[0, 1]["sku", "count"]]
.n[.zero], .n[4 / 2], .n[1.0]
.meta[.zero]
.meta[0]
.meta[0]?, .tags["a"]?, .id.a?
.tags.a
.id.a
.name[0]
{id, name}, {"status"}, {a: .id, "b c": 1, (.status): 2}
{(.id): 1}
{a: (1, 2), b: (3, 4)}
.id as $id | {$id}
.items as [$first, {count: $count}] | [$first.sku, $count]
. as {meta: {ns: $ns}, $id} | [$ns, $id]
6 / 2, 7 / 2, -7 / 2, 1 / 3, 0 / 5
.price * 2, .price * 100, .price + 0.5, .price - 12.5
.price * 2 | tostring, tojson, "\(.)"
.id % 4, .neg % 4, .id % -4, 5.5 % 2, 7 % 2.9
.id / .zero
.id % .zero
.id / 0.0
-.id, -(.price), - .neg
(1, 2) + (10, 20)
[(1, 2) * (3, 4)], [(1, 2) < (2, 1)]
0.1 + 0.2, 1e3, 1.5e3, 2e-3 * 1, 100000 * 100000
.none + 1, 1 + .none, .none + .none
.name + "!", .tags + ["z"], .meta + {ns: "test"}, .meta * {labels: {x: 1}}
.id + .name
.tags - ["a"], .mail / "@", "ab" * 3
.price | floor, ceil, round, sqrt, fabs
.neg / 2 | floor, ceil, round
16 | sqrt | tostring
pow(2; 10), (100 | log10), ([limit(3; range(pow(2; 2)))] | tojson)
.id == 7, .id != 7, .id == 7.0, .none == null, .id == "x", .tags == ["b"], .meta == .meta
.id < 8, .id <= 7, .price > 12, .name >= "Z", [1, 2] < [1, 3]
.ok and .none, .ok or .none, (.none | not), (.zero and true)
.none // "default", .ok // 1, (false // 2), (empty // 3), ([.items[].gift // 0])
if .id > 5 then "big" elif .id > 2 then "middle" else "small" end
if (true, false) then 1 else 2 end
try error("x") catch ., (try (.id | keys) catch "caught"), [.tags[] | tonumber?]
error("stop")
reduce .items[] as $item (0; . + $item.count * $item.price)
reduce empty as $x (5; . + 1)
[foreach .n[] as $x (0; . + $x)], [foreach .n[] as $x (0; . + $x; [$x, .])]
label $out | .n[] | if . > 4 then break $out else . end
def twice(f): f | f; def add1: . + 1; .id | twice(add1)
def fact: if . <= 1 then 1 else . * (. - 1 | fact) end; 10 | fact
def _own($x): $x + 1; _own(2)
[.id, .price, .name, .tags, .meta, .none, .neg] | map(length)
.ok | length
.name | utf8bytelength
.meta.labels | keys, keys_unsorted, to_entries
.tags | keys
has("id"), has("none"), (.tags | has(3), has(4), has(-1)), (.status as $name | has($name))
.meta | has(0)
.tags | has("a")
.status | in({open: 1}), in({})
.id | in({"7": 1})
[.[] | type]
[.[] | strings], [.[] | booleans], [.[] | nulls], ([.[] | scalars] | length), ([.[] | iterables] | length)
.items | map(.count) | add, min, max, add / length
[] | add, min, max, any, all
.tags | add, sort, unique, reverse, first, last, nth(2)
[0.5, 0.5] | add | tostring
.items | sort_by(.price), sort_by(-.count), min_by(.price), max_by(.count)
.items | sort_by(.gift, .sku) | map(.sku)
.items | group_by(.count > 1) | map(length)
.items | unique_by(.count > 1) | map(.sku)
[null, "a", 1, true, [], {}, false] | sort
.items | map(select(.count > 1) | .sku)
.items | any(.count > 5), all(.count > 5), any(.[]; .sku == "B")
.meta.labels | map_values(ascii_upcase), with_entries(.key |= "x-" + .)
.meta.labels | with_entries(select(.key != "app"))
[{name: "a", value: 1}, {key: "b", value: false}, {Key: "c", Value: 2}, {key: "d"}] | from_entries
[{value: 1}] | from_entries
[] | from_entries
.nested | flatten, flatten(1), flatten(0)
[] | flatten(1)
.nested | flatten(-1)
[range(4)], [range(2; 5)], [range(10; 0; -3)], [range(0; 1; 0.25)]
[limit(2; .n[])], first(.n[]), last(.n[]), nth(1; .n[]), isempty(empty)
last(empty)
[.id | while(. < 50; . * 2)], (.id | until(. > 50; . * 2))
[.meta | recurse | type], [2 | recurse(. * .; . < 100)]
[[1, 2], [3]] | transpose
[[1, 2], [3, 4]] | [combinations]
.tags | index("a"), rindex("a"), indices("a"), index("z")
.mail | index("@"), rindex("e"), indices("e")
(.tags | contains(["a"]), inside(["a", "b", "c"])), (.mail | contains("@ex")), contains({meta: {ns: "pro"}})
.tags | contains("a")
.none | contains("a")
.status | IN("open", "paid"), IN("x")
IN(.tags[]; "c", "z")
.items | INDEX(.sku), (INDEX(.[]; .count) | keys)
.items | INDEX(.count) as $index | $index[.[0].count]
.meta | [paths], [paths(type == "string")]
path(.items[0].sku), [path(.items[] | select(.count > 1))], path(.none.a)
getpath(["meta", "labels", "app"]), getpath(["x", "y"])
getpath(["meta", 0])
.meta | setpath(["a", "b"]; 1), delpaths([["labels", "app"], ["ns"]])
.meta | walk(if type == "string" then ascii_upcase else . end)
.status = "paid"
.new = .id
.a.b.c = 1
.none.a = 1
.id.a = 1
.id = (1, 2) | .id
(.id, .zero) = 5 | [.id, .zero]
.items[].count = 0 | .items
.items[1].sku |= ascii_downcase | .items
.id += 1 | .price -= 0.5 | .neg *= 2 | .time /= 5 | .zero %= 3
.id += .neg | .id
.count += 1 | .count
.none //= 1 | .ok //= 2 | .other //= 3
.tags += ["z"] | .tags -= ["a"] | .tags
.tags |= unique | .meta.labels += {x: "y"}
.n[1:3] = ["x"] | .n
.n[2:] |= map(. * 2) | .n
.n[-1] = 0 | .n
(.items[] | select(.count > 1) | .price) *= 2 | .items
(.items[] | select(.sku == "none") | .price) = 2 | .items
(.. | numbers) |= . + 1
(.none // .id) = 0
first(.n[] | select(. > 3)) = 0 | .n
.items |= map(del(.gift)) | .items
.[.status] = 1
.meta[.id] = 1
del(.id)
del(.name, .meta.labels.app, .missing?)
del(.n[0, 1]) | .n
del(.n[-1], .n[0], .n[99]) | .n
del(.n[0, 0]) | .n
del(.n[1:3]) | .n
del(.n[0:1], .n[2]) | .n
del(.n[] | select(. < 4)) | .n
del(.items[] | select(.count > 1)) | .items
del(.items[].price) | .items
del(.meta, .meta.ns)
del(.. | nulls)
del(.none.a), del(empty)
del(.id.a)
del(.)
.email = .mail | del(.mail)
to_entries | map(.key) | join(" ")
[.id, .none, .name, .ok, .price] | join("-")
[] | join(",")
[null] | join(",")
[.tags] | join(",")
.mail | split("@"), split(""), ascii_upcase, explode[:3], (explode | implode)
.empty | split(",")
.name | ascii_downcase
.mail | ltrimstr("zoe"), rtrimstr(".org"), ltrimstr("x"), startswith("zoe"), endswith("x")
.none | startswith("a")
"\(.id): \(.name) \(.none) \(.tags) \(.price * 2) \(.meta.labels)"
[.id, .price, .name, .none, .tags] | map(tostring)
.digits, "1.5", "-3", "1e2" | tonumber + 0
.empty | tonumber
"1 2" | tonumber
"12abc" | tonumber
.none | tonumber
.json | fromjson | .a
"[1" | fromjson
"{1: 2}" | fromjson
.meta, .note | tojson
.name | test("zoë"; "i"), test("^\\w+ \\w+$"), test("Ü"), test("x"; null), test("Z o"; "x")
.id | test("7")
.mail | test("(")
.mail | match("(\\w+)@(?<host>[a-z]+)")
.mail | [match("e"; "g").offset]
"ba" | match("(?:(a)|(b))+") | .captures | map(.string)
"b" | match("(a)?b").captures
.mail | capture("(?<user>.+)@(?<host>.+)")
.mail | [scan("[aeiou]")], [scan("(e)(.)")]
.mail | sub("example\\.org"; "example.com"), sub("x{9}"; "y"), gsub("[aeiou]"; ""), gsub("E"; "3"; "i")
.mail | sub("(?<user>[^@]+)@"; "\(.user)+tag@")
"ab b" | gsub("(?<x>a)?b"; .x), gsub("^a"; "ü")
.mail | sub("e"; 1)
.url | sub("^http:"; "https:")
"  a  b " | gsub("\\s+"; " ")
"a, b,c" | split(", *"; null), [splits(", *")]
[.id, .name, .note, .none, .ok, .price] | @csv
[.id, .name, .note, .none, .ok, .price] | @tsv
[.tags] | @csv
.meta | @csv
.note | @html, @json, @text, @sh, @base64, (@base64 | @base64d)
"YQ", "YWI", "YWJj", "YQ==" | @base64d
.url | @uri
@uri "q=\(.name)", @sh "echo \(.tags)", @json "v: \(.tags)"
.at | fromdate, fromdateiso8601
.time | todate, strftime("%Y-%m-%d %H:%M"), gmtime, (gmtime | mktime)
.time + 0.75 | todate
.at | strptime("%Y-%m-%dT%H:%M:%SZ") | mktime
.time * 1000000000 | todate
.time * 1000000000 | strftime("%Y")
.status | fromdate
now | type
env | type
[infinite > 1e300, (nan | isnan)]

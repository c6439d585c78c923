//! The four rules. Each mistake changes nothing, and its correction works.

use super::{blog, with_values};

// Proves Q5.
#[test]
fn types_never_decide_a_comparison() {
    let case = with_values(&[
        ("c/new", r#"{"id":1,"time":9}"#),
        ("c/old", r#"{"id":2,"time":1}"#),
        ("c/undated", r#"{"id":3}"#),
    ]);
    for condition in [r#".time < "5""#, r#".id != "2""#, r#".id | IN("2") | not"#] {
        case.refuses(&["rm", "db", "c", "--where", condition]);
    }
    let output = case.refuses(&["rm", "db", "c", "--arg", "id", "2", "--where", ".id != $id"]);
    assert!(output.stderr.contains("c/old") && output.stderr.contains("--argjson"), "{output}");

    let output = case.refuses(&["rm", "db", "c", "--where", ".time < 5"]);
    assert!(output.stderr.contains("c/undated"), "{output}");
    let advised = output.stderr.split_once("write ").unwrap().1.lines().next().unwrap();
    case.boltfs(&["rm", "db", "c", "--where", advised]).expect_success();
    assert_eq!(case.sh_ok("boltfs ls db c").text(), "c/new\nc/undated\n");
}

// Proves Q5.
#[test]
fn a_binary_key_and_a_protobuf_flag_are_not_compared_by_their_form() {
    let case = with_values(&[
        ("ids/0x0000000000000001", r#"{"id":1,"on":1,"off":false}"#),
        ("ids/0x0000000000000002", r#"{"id":2,"on":1,"off":true}"#),
        ("times/0x0000000067760225", "{}"),
    ]);
    for (bucket, condition, option) in [
        ("ids", "$key != 1", "--int"),
        ("ids", "$key != .id", "--int"),
        ("ids", r#"$key != "1""#, "--int"),
        ("ids", r#"$key | IN("1", "3") | not"#, "--int"),
        ("times", r#"$key != "2025-01-02T04:04:05+01:00""#, "--names times"),
        ("ids", "$key | IN(1) | not", "--int"),
        ("ids", "$key > 1", "--int"),
        ("ids", "$key as $k | [1] | index($k) | not", "--int"),
        ("times", r#"$key | startswith("2025-") | not"#, "--names times"),
        ("ids", ".on != true", "protobuf"),
        ("times", r#"$key < "2020-01-01""#, "--names times"),
        ("times", r#"$key != "2025-01-02T03:04:05Z""#, "--names times"),
    ] {
        let output = case.refuses(&["rm", "db", bucket, "--where", condition]);
        assert!(output.stderr.contains(option), "{condition}: {output}");
    }
    case.sh_ok(
        r#"[ $(boltfs query -n db '[inputs | .. | select(. == true)] | length' ids) = 1 ]
           [ $(boltfs query db .id ids --where '$key > "0x0000000000000001"') = 2 ]
           boltfs rm --names times db times --where '$key < "2020-01-01"'
           not boltfs rm --names text db ids --where '$key != 1'
           boltfs rm --int db ids --where '$key != 1'
           [ $(boltfs query -s db length) = 2 ]"#,
    );
}

// Proves Q5.
#[test]
fn the_hex_of_a_key_is_not_taken_for_its_text() {
    // "20250101" and "20250901", each before an ID.
    let (old, new) = ("0x32303235303130310000000000000001", "0x32303235303930310000000000000002");
    let case =
        with_values(&[(&format!("i/{old}"), "old"), (&format!("i/{new}"), "new"), ("i/meta", "m")]);
    for condition in [
        r#"$key[0:8] < "20250105""#,
        r#"$key | startswith("202509") | not"#,
        r#"$key | test("^202501")"#,
        r#"($key | startswith("202509") | not) and . != "1920x1080""#,
        r#"$key | startswith("3230323530") | not"#,
    ] {
        let output = case.refuses(&["rm", "db", "i", "--where", condition]);
        assert!(output.stderr.contains("--names text"), "{condition}: {output}");
    }
    case.sh_ok(
        r#"selected() { boltfs query -r db . i "$@" | xargs; }
           [ "$(selected --where '$key != "meta"')" = 'old new' ]
           [ "$(selected --where '$key | startswith("me")')" = m ]
           [ "$(selected --where '$key | ltrimstr("0x") | endswith("02")')" = new ]
           [ "$(selected --where '$key | ltrimstr("0x") | startswith("3230323530") | not')" = m ]
           [ "$(selected --names text --where '$key[0:8] < "20250105"')" = old ]
           [ "$(selected --names text --where '$key | startswith("202509") | not')" = 'old m' ]"#,
    );

    let uuid = r#"{"id":"6B86B273-ff34-4ce1-9d6b-804eff5a3f57"}"#;
    let case = with_values(&[("u/0x6b86b273ff344ce19d6b804eff5a3f57", uuid)]);
    for condition in ["$key != .id", r#"$key != "0x6B86B273FF344CE19D6B804EFF5A3F57""#] {
        case.refuses(&["rm", "db", "u", "--where", condition]);
    }
    let refusal = case.refuses(&["query", "db", r#"select($key | endswith("3f57"))"#]).stderr;
    assert!(refusal.contains("hint: if the filter tests hex digits"), "{refusal}");
}

// Proves Q5.
#[test]
fn every_condition_in_a_filter_has_the_rule_for_a_binary_key() {
    // "user:" and "order:", each before an ID that is not UTF-8.
    let (user, order) = ("0x757365723a0000000000000080", "0x6f726465723a0000000000000081");
    let record = |name, key| format!(r#"{{"name":"{name}","key":"{key}"}}"#);
    let case = with_values(&[
        (&format!("b/{user}"), &record("user", user)),
        (&format!("b/{order}"), &record("order", order)),
    ]);
    for filter in [
        r#"select($key | startswith("user:")) | .name"#,
        r#"select($key | test("^order:") | not) | .name"#,
        r#"select($key | split(":") | .[0] == "user") | .name"#,
        r#"if $key[:5] == "user:" then .name else empty end"#,
        r#"$key as $k | select($k | startswith("user:")) | .name"#,
        r#"def is_user: $key | contains("user:"); select(is_user) | .name"#,
        r#".is_user = ($key | startswith("user:")) | select(.is_user) | .name"#,
        r#".name as $name | $key | select(startswith("user:")) | $name"#,
    ] {
        let output = case.refuses(&["query", "db", filter, "b"]);
        assert!(output.stderr.contains("--names text"), "{filter}: {output}");
        let output = case.boltfs(&["query", "-r", "--names", "text", "db", filter, "b"]);
        assert_eq!(output.expect_success().text(), "user\n", "{filter}");
    }
    case.sh_ok(&format!(
        r#"not boltfs rm db b --where '$key | test("^user:") | not'
           printed() {{ boltfs query -r db "$@" b | xargs; }}
           [ "$(printed 'select(.name == "user") | $key')" = {user} ]
           [ "$(printed 'select($key == .key) | .name')" = 'order user' ]
           [ "$(printed '.name as $key | select($key | startswith("us")) | $key')" = user ]
           [ "$(printed 'select($key[2:] | endswith("80")) | .name')" = user ]

           [ "$(printed --names text '$key | split(":")[0]')" = 'order user' ]
           [ "$(printed --names text '$key | capture("^(?<kind>[a-z]+):").kind')" = 'order user' ]
           [ "$(printed --names text 'select($key > "p" and .name != "1920x1080").name')" = user ]
           not boltfs rm --names text db b --where '$key != .key'
           not boltfs update --names text db '.key = $key' b"#
    ));
}

#[test]
fn the_hints_for_a_key_that_is_not_utf8_work() {
    let case = with_values(&[("b/0x753a80", "{}")]);
    for (refused, hint, advised, printed) in [
        ("$key", "@base64", "$key | @base64", "dTqA\n"),
        (r#"$key | sub(":.*"; "")"#, "use capture", r#"$key | capture("(?<a>.*):").a"#, "u\n"),
        (r#"$key | splits(":")"#, "split with a fixed text", r#"$key | split(":")[0]"#, "u\n"),
    ] {
        let output = case.refuses(&["query", "--names", "text", "db", refused, "b"]);
        assert!(output.stderr.contains(hint), "{output}");
        let output = case.boltfs(&["query", "-r", "--names", "text", "db", advised, "b"]);
        assert_eq!(output.expect_success().text(), printed);
    }
}

// Proves Q5.
#[test]
fn a_date_is_not_ordered_against_other_text() {
    let case = with_values(&[("t/0x0000000067760225", "time"), ("t/2025-01-03_7", "text")]);
    let selected = |condition: &str| {
        case.boltfs(&["query", "-r", "--names", "times", "db", ".", "t", "--where", condition])
    };
    for text in ["", "1735862400", "2025-1-3", "2025-1", "2025-01-3", "20250103"] {
        selected(&format!(r#"$key > "{text}""#)).expect_failure();
    }
    for text in ["2025-01-03", "2025-01-02T12:00:00Z", "2025-01-02T03:04:05Z%"] {
        assert_eq!(selected(&format!(r#"$key > "{text}""#)).expect_success().text(), "text\n");
    }
    for text in ["2026", "2025-02", "2025-01~"] {
        let output = selected(&format!(r#"$key < "{text}""#));
        assert_eq!(output.expect_success().text(), "time\ntext\n");
    }

    case.sh_ok("printf meta | boltfs put db t/meta");
    let condition = r#"$key >= "2025-01-03""#;
    let refusal = selected(condition).expect_failure().stderr;
    let (_, advice) = refusal.split_once("before the comparison: ").expect(&refusal);
    let output = selected(&format!("{} {condition}", advice.lines().next().unwrap()));
    assert_eq!(output.expect_success().text(), "text\n");
}

// Proves Q6.
#[test]
fn a_key_is_compared_with_a_time_as_an_instant() {
    let key = |milliseconds: u64| format!("t/0x{milliseconds:016x}");
    // The first of March, 2025, and the milliseconds around it.
    let [before, at, after] = [1_740_787_199_999, 1_740_787_200_000, 1_740_787_200_001].map(key);
    let case = with_values(&[(&before, "before"), (&at, "at"), (&after, "after")]);
    case.sh_ok(
        r#"selected() { boltfs query -r --names times db . t --arg t "$time" --where "$1" | xargs; }
           for time in 2025-03-01T00:00:00Z 2025-03-01T01:00:00+01:00 '2025-03-01 00:00:00'; do
               [ "$(selected '$key < $t')" = before ]
               [ "$(selected '$key >= $t and $key <= $t')" = at ]
               [ "$(selected '$t < $key')" = after ]
           done
           [ "$(selected '$key >= "2025-03"')" = 'at after' ]
           [ "$(selected '$key == "2025-03-01T00:00:00.000Z"')" = at ]"#,
    );
    for condition in
        [r#"$key != "2025-03-01T00:00:00Z""#, r#"$key | IN("2025-03-01T00:00:00Z") | not"#]
    {
        case.refuses(&["rm", "--names", "times", "db", "t", "--where", condition]);
    }

    let case =
        with_values(&[("t/2025-03-01T00:00:00Z", "a"), ("t/2025-03-01T01:00:00+01:00", "b")]);
    case.refuses(&["rm", "db", "t", "--where", r#"$key == "2025-03-01T00:00:00Z""#]);
}

// Proves Q5.
#[test]
fn a_second_run_of_a_rename_keeps_the_moved_values() {
    let case = with_values(&[("u/1", r#"{"nick":"a"}"#), ("u/2", r#"{"name":"b"}"#)]);
    let rename = ".nick = .name | del(.name)";
    for filter in
        [rename, &format!("select(.gone? == null) | {rename}"), ".nick = .name | .name = null"]
    {
        assert!(case.refuses(&["update", "db", filter, "u"]).stderr.contains("u/1"));
    }
    case.sh_ok(&format!(
        r#"boltfs update db '{rename}' u --where 'has("name")'
           [ "$(boltfs query -r db .nick u | xargs)" = 'a b' ]
           boltfs update db '.nick = null' u/1
           boltfs update db '.nick = $none' --argjson none null u/2
           not 2 boltfs update db '.nick = .nick // "x"' u
           boltfs update db '.nick = (.nick // "x")' u"#
    ));
}

// Proves Q5.
#[test]
fn a_nested_rename_keeps_the_values_that_are_already_moved() {
    let case = with_values(&[
        ("c/1", r#"{"cfg":{"p":80},"items":[{"p":1},{"port":2}]}"#),
        ("c/2", r#"{"cfg":{"port":81},"items":[]}"#),
    ]);
    for filter in [
        ".cfg |= {p: .port}",
        ".cfg = (.items[1] | {p})",
        ".items |= map({p: .port})",
        ".items |= (map(.p = .port | del(.port)) | sort_by(.p))",
    ] {
        assert!(case.refuses(&["update", "db", filter, "c/1"]).stderr.contains("becomes null"));
    }
    for filter in [".cfg.p = .cfg.port | del(.cfg.port)", ".items[] |= (.p = .port | del(.port))"] {
        let refusal = case.refuses(&["update", "db", filter, "c"]).stderr;
        let (_, advice) = refusal.split_once("have it, write ").expect(&refusal);
        let advice = advice.lines().next().unwrap().replace("OLD", "port");
        case.boltfs(&["update", "db", &advice, "c"]).expect_success();
    }
    assert_eq!(case.value("c", "1").unwrap(), r#"{"cfg":{"p":80},"items":[{"p":1},{"p":2}]}"#);
    assert_eq!(case.value("c", "2").unwrap(), r#"{"cfg":{"p":81},"items":[]}"#);
}

// Proves Q5.
#[test]
fn another_null_does_not_hide_a_nested_loss() {
    let case = with_values(&[("c/1", r#"{"to":{"a":1},"a":null,"items":[{"p":1,"x":null}]}"#)]);
    for filter in [
        ".to.a = .a | .a = null",
        ".items[] |= (.p = .port? | del(.x))",
        ".to |= {a: .b?, gone: null}",
        ". + {to: .from?, gone: null}",
        ".items |= (map({p: .port?}) | sort)",
    ] {
        let output = case.refuses(&["update", "db", filter, "c"]);
        assert!(output.stderr.contains("becomes null"), "{output}");
    }
}

// Proves Q5.
#[test]
fn a_nested_null_that_is_written_or_copied_is_no_loss() {
    let record = r#"{"to":{"a":1},"from":{"a":null},"items":[{"n":2,"a":1},{"n":1,"a":null}]}"#;
    let sparse = with_values(&[("c/1", r#"{"items":[{"n":2,"a":1},{"n":1}]}"#)]);
    sparse.boltfs(&["update", "db", ".items |= (map({n, a}) | reverse)", "c"]).expect_success();
    for filter in [
        ".to.a = null",
        ".to |= (.a = null)",
        ".a = 1 | .to |= (.a = null)",
        ".a = .to.a | .to.a = null",
        ".items[].a = null",
        ".to = .from",
        ".to = {a: null}",
        ".to = .from + {b: 1}",
        ".items |= (map({n, a}) | sort_by(.n))",
        ".items |= (sort_by(.n) | map(.n += 1))",
        ".items |= (map(.a |= if . then . + 1 else . end) | sort_by(.n))",
        ".a = 1 | .items |= reverse",
        ".items = .items[1:] + [{n: 3}]",
        "del(.items[0])",
    ] {
        with_values(&[("c/1", record)]).boltfs(&["update", "db", filter, "c"]).expect_success();
    }
}

#[test]
fn a_variable_before_the_database_does_not_replace_the_hint() {
    let case = with_values(&[("c/1", r#"{"n":1}"#)]);
    let output = case.refuses(&["query", "--arg", "p", "5", "db", ".n < $p", "c"]);
    assert!(output.stderr.contains("--argjson"), "{output}");
}

#[test]
fn the_hint_for_a_number_over_a_text_stores_its_digits() {
    let case = with_values(&[("settings/port", "80")]);
    let output = case.refuses(&["update", "db", "9090", "settings"]);
    let advised = output.stderr.split_once("write: ").unwrap().1.lines().next().unwrap();
    case.boltfs(&["update", "db", advised, "settings"]).expect_success();
    assert_eq!(case.value("settings", "port").as_deref(), Some("9090"));
}

#[test]
fn an_invalid_filter_gets_a_hint_for_its_mistake() {
    let case = blog();
    for (filter, words) in [
        ("users", "before the paths"),
        ("users/bob", "before the paths"),
        ("/registry/pods", "before the paths"),
        (".a && .b", "write and"),
        (".a || .b", "write and"),
        (".a == 'x'", "double quotes"),
        (".3", r#"."3""#),
        (".a.3", r#"."3""#),
        (".a == $b", "--arg b"),
    ] {
        let output = case.boltfs(&["query", "db", filter]);
        assert!(output.code() == Some(2) && output.stderr.contains(words), "{filter}: {output}");
    }
}

// Proves Q5.
#[test]
fn a_name_must_exist() {
    let case = blog();
    let output = case.refuses(&["rm", "db", "jobs", "--where", r#".status != "done""#]);
    assert!(output.stderr.contains("jobs/0x") && output.stderr.contains(".Status"), "{output}");
    for condition in [".admn | not", r#"has("email") | not"#, "{email} != {}", "(.age // 0) == 0"] {
        case.refuses(&["rm", "db", "users", "--allow", "users", "--where", condition]);
    }
    case.refuses(&["update", "db", ".mail = .email", "users"]);
    case.sh_ok(
        r#"boltfs query db .admn users 2>said; grep 'warning: no record has the member .admn' said
           rename() { boltfs update db '.email = .mail | del(.mail)' users --where 'has("mail")'; }
           rename; cp db once; rename; cmp db once
           boltfs update db '.role = "author"' users --where '.role == null'
           boltfs rm db users/bob --where '.pinned? | not'
           boltfs rm --no-strict db users/carol --where '.pinned | not'
           [ "$(boltfs ls db users)" = users/alice ]"#,
    );
}

// Proves Q5.
#[test]
fn only_del_removes_members() {
    let case = with_values(&[("o/1", r#"{"id":1,"spec":{"n":1},"items":[{"n":1},{"n":2}]}"#)]);
    for filter in [".spec | .n = 3", "{id: 2}", ".items[] |= (select(.n == 1) | .n = 3)"] {
        assert!(case.refuses(&["update", "db", filter, "o"]).stderr.contains("o/1"));
    }
    case.sh_ok(
        r#"boltfs update db 'del(.items)' o
           boltfs update --allow o/1 db '{id}' o
           [ "$(boltfs cat --raw db o/1)" = '{"id":1}' ]"#,
    );
}

// Proves Q5.
#[test]
fn an_assignment_is_no_condition() {
    let case = blog();
    case.refuses(&["rm", "db", "posts", "--where", r#".status = "draft""#]);
    case.refuses(&["update", "db", r#".status == "draft""#, "posts"]);
    for condition in [
        "select(.id = 1) | true",
        "if .id = 1 then true else false end",
        "any(.id = 1)",
        "all(.; . | .id = 1)",
        "(.id = 1) and true",
        ".id = 1 | not",
    ] {
        let output = case.boltfs(&["rm", "db", "posts", "--where", condition]);
        assert!(output.code() == Some(2) && output.stderr.contains("=="), "{condition}: {output}");
    }
    // An assignment may prepare the value that is tested.
    case.sh_ok("boltfs query db 'select(.id = 1 | .id == 1).id' posts | grep 3");
}

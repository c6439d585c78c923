use super::*;

fn change(kind: ChangeKind, path: &str) -> ShownChange {
    ShownChange {
        kind,
        path: path.to_owned(),
        bucket: path.ends_with('/'),
        from: None,
        old_len: None,
        new_len: None,
        sequence: None,
        warnings: Vec::new(),
    }
}

fn add(summary: &mut Summary, path: &str, old: impl AsRef<[u8]>, new: impl AsRef<[u8]>) {
    summary.add(&change(ChangeKind::Changed, path), Some([old.as_ref(), new.as_ref()]));
}

/// Returns the lines of `summary`, with `¦` between their columns.
fn lines(summary: &Summary) -> Vec<String> {
    let columns = |line: &str| {
        let columns = line.split("  ").map(str::trim).filter(|column| !column.is_empty());
        Vec::from_iter(columns).join(" ¦ ")
    };
    summary.text().lines().map(columns).collect()
}

/// Returns the rows for one changed key, `b/k`.
fn rows(old: impl AsRef<[u8]>, new: impl AsRef<[u8]>) -> Vec<String> {
    let mut summary = Summary::new(Form::Text);
    add(&mut summary, "b/k", old, new);
    lines(&summary).split_off(1)
}

#[test]
fn numbers_are_exact() {
    assert_eq!(
        rows(r#"{"id":9007199254740992,"x":1.0}"#, r#"{"id":9007199254740993,"x":1}"#),
        [".id ¦ 1 ¦ 9007199254740992 → 9007199254740993", ".x ¦ 1 ¦ 1.0 → 1"]
    );
}

#[test]
fn the_shape_of_an_object_is_compared() {
    assert_eq!(
        rows(r#"{"a":1,"b":null,"c":"\\\",:}"}"#, r#"{"c":"\\\",:}", "a":1, "d":{ "e":[] }}"#),
        [
            ". ¦ 1 ¦ members in another order",
            r#".d ¦ 1 ¦ (absent) → {"e":[]}"#,
            ".b ¦ 1 ¦ null → (absent)"
        ]
    );
    assert_eq!(rows(r#"{"a":1,"a":2}"#, r#"{"a":2}"#), [".a ¦ 1 ¦ 1 → 2", ".a ¦ 1 ¦ 2 → (absent)"]);
    assert_eq!(rows(r#"{"a":{}}"#, r#"{"a":[]}"#), [".a ¦ 1 ¦ {} → []"]);
    assert_eq!(rows(r#"{"a":[]}"#, "{\"a\": [ ]}\n"), ["(no member differs) ¦ 1 ¦ b/k"]);
}

#[test]
fn the_items_of_an_array_are_one_member() {
    assert_eq!(
        rows(r#"[{"p":1},{"p":2}]"#, r#"[{"p":3},{"p":4}]"#),
        [".[].p ¦ 1 ¦ such as 1 → 3 in b/k"]
    );
    assert_eq!(
        rows(r#"{"t":[7,1,7,2]}"#, r#"{"t":[1,2]}"#),
        [".t | length ¦ 1 ¦ 4 → 2", ".t[] ¦ 1 ¦ 7 → (absent)"]
    );
}

#[test]
fn other_values_are_compared_whole() {
    assert_eq!(rows("a\n", "{"), [r#". ¦ 1 ¦ "a\n" → "{""#]);
    assert_eq!(rows("{ }", ""), [r#". ¦ 1 ¦ {} → """#]);
    assert_eq!(rows([0xfc], [0xfc; 300]), [". ¦ 1 ¦ 0xfc → (300 bytes)"]);
}

#[test]
fn a_new_prefix_or_format_is_not_hidden_by_a_member() {
    assert_eq!(
        rows("\x01{\"a\":1}", "\x03{\"a\":2}"),
        [".a ¦ 1 ¦ 1 → 2", "(encoding) ¦ 1 ¦ JSON after 0x01 → JSON after 0x03"]
    );
    assert_eq!(
        rows(b"\x81\xa1k\x01", r#"{"k":2}"#),
        [".k ¦ 1 ¦ 1 → 2", "(encoding) ¦ 1 ¦ MessagePack → JSON"]
    );
}

#[test]
fn long_values_are_cut_at_their_difference_and_compared_whole() {
    let long = |middle: &str, end: &str| format!("{0}{middle}{0}{end}", "é".repeat(500));
    let mut summary = Summary::new(Form::Text);
    add(&mut summary, "b/1", long("A", ""), long("B", ""));
    add(&mut summary, "b/2", long("A", ""), long("B", "!"));
    let text = summary.text();
    assert!(text.contains("such as …é") && text.contains("éAé") && text.contains("éBé"), "{text}");
    assert!(text.chars().count() < 200, "{text}");
}

#[test]
fn nothing_acts_on_the_terminal() {
    assert_eq!(
        rows("{\"\u{9b}\":\"\u{202e}\"}", "{\"\u{9b}\":\"\x7f\u{e0041}\"}"),
        [r#".["\u009b"] ¦ 1 ¦ "\u202e" → "\u007f\udb40\udc41""#]
    );
    assert!(!rows("a", "\x1b[2J\r").concat().contains(char::is_control));
}

#[test]
fn a_map_of_ids_leaves_room_for_other_members() {
    let mut summary = Summary::new(Form::Text);
    for id in 0..1000 {
        let record = |n| format!(r#"{{"by_id":{{"u{id}":{n}}}}}"#);
        add(&mut summary, &format!("b/{id}"), record(1), record(2));
    }
    add(&mut summary, "b/last", r#"{"role":1}"#, "{}");
    let expected = [
        "(other members of .by_id) ¦ 980 ¦ such as .by_id.u20: 1 → 2 in b/20",
        ".role ¦ 1 ¦ 1 → (absent)",
    ];
    assert_eq!(lines(&summary)[21..], expected);
}

#[test]
fn the_output_stops_growing() {
    let line_count = |change_count| {
        let mut summary = Summary::new(Form::Text);
        for id in 0..change_count {
            let record = |n| format!(r#"{{"u{id}":{{"a":{{"b":[{n}]}}}}}}"#);
            let mut noted = change(ChangeKind::Added, &format!("b{id}/"));
            noted.warnings.push("n".repeat(id % 100));
            summary.add(&noted, None);
            add(&mut summary, &format!("b{id}/k"), record(1), record(2));
        }
        let (text, rest) = (summary.text(), change_count - 50);
        assert!(text.contains(&format!("these 50: {rest} changed in {rest} buckets\n")), "{text}");
        assert!(lines(&summary).contains(&format!("(added buckets) ¦ {rest} ¦ such as b50/")));
        text.lines().count()
    };
    assert_eq!(line_count(200), line_count(2000));
}

#[test]
fn a_deep_or_long_path_is_not_listed_whole() {
    let deep = |n| format!("{}{n}{}", "[".repeat(500), "]".repeat(500));
    let long = |n| format!(r#"{{"{}":{n}}}"#, "n".repeat(5000));
    for found in [rows(deep(1), deep(2)), rows(long(1), long(2))] {
        assert!(found.len() == 1 && found[0].len() < 400, "{found:?}");
    }
}

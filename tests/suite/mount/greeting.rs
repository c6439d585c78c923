//! The lines that a mount prints when it is ready.

use crate::common::case::Case;

/// Returns the lines that `boltfs ARGUMENTS db mnt` prints at a terminal, and leaves `db` mounted.
fn greeting(case: &Case, arguments: &str) -> Vec<String> {
    let line = format!("script -qec 'NO_COLOR=1 boltfs {arguments} db mnt' /dev/null");
    case.sh_ok(&line).text().lines().map(|line| line.trim_end().to_owned()).collect()
}

/// Returns a case whose database has only the key `path`.
fn with_key(path: &str) -> Case {
    let case = Case::new();
    case.sh_ok(&format!(r#"rm db; boltfs load db <<<'{{"path":"{path}","text":"v"}}'"#));
    case
}

#[test]
fn a_terminal_gets_the_command_that_commits() {
    let case = Case::new();
    let lines = greeting(&case, "");
    let [line] = &lines[..] else { panic!("not one line: {lines:?}") };
    let command = line.strip_prefix("hint: to commit and unmount: ").unwrap();
    case.sh_ok(&format!("printf new >mnt/b/k; {command}"));
    assert_eq!(case.value("b", "k").as_deref(), Some("new"));
}

#[test]
fn a_mount_that_writes_nothing_promises_no_commit() {
    let case = Case::new();
    for option in ["-r", "--dry-run"] {
        assert_eq!(greeting(&case, option), ["hint: to unmount: boltfs umount mnt"]);
        case.sh_ok("boltfs umount mnt");
    }
}

#[test]
fn a_script_and_a_mount_with_a_command_get_no_hint() {
    let case = with_key("posts/0x0000000000000001");
    assert_eq!(case.sh_ok("boltfs db mnt 2>&1; boltfs umount mnt 2>/dev/null").text(), "");
    let with_command = case.sh_ok("script -qec 'boltfs db mnt -- ls mnt' /dev/null").text();
    assert!(!with_command.contains("hint"), "{with_command}");
}

#[test]
fn only_binary_ids_get_the_hint_on_int() {
    for (path, options, has_hint) in [
        ("posts/0x000000000000002a", "", true),
        ("tenants/acme/posts/0x0000000000000001", "", true),
        ("users/0x0000000000000001/name", "", true),
        ("posts/0x000000000000002a", "--int", false),
        ("posts/42", "", false),
        ("little-endian/0x0001000000000000", "", false),
        ("nanoseconds/0x17f0000000000001", "", false),
    ] {
        let case = with_key(path);
        let lines = greeting(&case, options);
        let hints = lines.iter().filter(|line| line.contains("--int")).count();
        assert_eq!(hints, usize::from(has_hint), "{path} {options}: {lines:?}");
        case.sh_ok("boltfs umount mnt");
    }
}

#[test]
fn only_times_in_hex_get_the_hint_on_times() {
    for (path, options, expected) in [
        ("events/0x17f0000000000001", "", Some("--names times")),
        ("events/0x000000006775d700", "--int", Some("--names times")),
        ("events/0x000000006775d700", "--names times", None),
        ("events/0x6775d700", "", None),
    ] {
        let case = with_key(path);
        let lines = greeting(&case, options);
        let advises = |option: &&str| lines.iter().any(|line| line.contains(option));
        let advised: Vec<_> = ["--names times", "--int"].into_iter().filter(advises).collect();
        assert_eq!(advised, Vec::from_iter(expected), "{path} {options}");
        case.sh_ok("boltfs umount mnt");
    }
}

#[test]
fn only_values_that_would_become_json_get_the_hint_on_values() {
    let application =
        Case::copy_of(concat!(env!("CARGO_MANIFEST_DIR"), "/examples/app.db").as_ref());
    let json = Case::new();
    json.sh_ok(r#"printf '{"a":1}' | boltfs put db b/k"#);
    for (case, options, has_hint) in [
        (&application, "", true),
        (&application, "--values all", false),
        (&application, "--raw", false),
        (&json, "", false),
        (&Case::rich(), "", false),
        (&Case::cluster(), "", false),
    ] {
        let lines = greeting(case, options);
        let hints = lines.iter().filter(|line| line.contains("--values all")).count();
        assert_eq!(hints, usize::from(has_hint), "{options}: {lines:?}");
        case.sh_ok("boltfs umount mnt");
    }
}

/// The note must come exactly if a search for the stored bytes would find nothing.
#[test]
fn only_json_that_is_shown_indented_gets_the_note_on_it() {
    for (stored, options, has_note) in [
        (r#"{"admin":true}"#, "", true),
        (r#"{"admin":true}"#, "-r", true),
        (r#"{"admin": true, "id": 1}"#, "", true),
        (r#"{"admin":true}"#, "--raw", false),
        ("{\n    \"admin\": true\n}", "", false),
        ("admin", "", false),
    ] {
        let case = with_key("users/alice");
        case.sh_ok(&format!("printf %s '{stored}' | boltfs put --raw db users/alice"));
        let lines = greeting(&case, options);
        let notes = lines.iter().filter(|line| line.contains("indented")).count();
        assert_eq!(notes, usize::from(has_note), "{stored} {options}: {lines:?}");
        let shown = case.sh_ok("cat mnt/users/alice; boltfs umount mnt").text();
        assert_eq!(shown != stored, has_note, "{shown}");
    }
}

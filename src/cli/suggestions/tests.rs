use super::*;

fn words(line: &str) -> Vec<OsString> {
    line.split_whitespace().map(OsString::from).collect()
}

fn meaning_of(line: &str) -> Meaning {
    interpret(&words(line), &definition())
}

#[track_caller]
fn message_for(line: &str) -> String {
    match meaning_of(line) {
        Meaning::Mistake(text) => text,
        other => panic!("{line} means {other:?}"),
    }
}

#[test]
fn a_word_near_a_command_gets_a_suggestion() {
    let suggestion_for = |line| {
        let message = message_for(line);
        let (_, command) = message.rsplit_once(": ").unwrap();
        command.to_owned()
    };
    assert_eq!(suggestion_for("unmount mnt"), "boltfs umount mnt");
    assert_eq!(suggestion_for("-v unmount mnt"), "boltfs umount -v mnt");
    assert_eq!(suggestion_for("unmount"), "boltfs umount --help");
    assert_eq!(suggestion_for("stauts"), "boltfs status");
    assert_eq!(suggestion_for("staus"), "boltfs status");
    assert_eq!(suggestion_for("dif mnt"), "boltfs diff mnt");
    for line in [
        "umount mnt",
        "check --",
        "db mnt",
        "./unmount mnt",
        "unmount.db mnt",
        "--create unmount mnt",
        "unmount mnt --create",
        "src mnt",
        "ln mnt",
        "report mnt",
        "db mnt -- ls",
        "-o unmount db mnt",
        "--wait 3 db mnt -vo ro",
        "",
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(line)), "{line}");
    }
    assert!(message_for("db mnt --").starts_with("no command after --"));
    assert!(message_for("-r --").starts_with("no command after --"));
}

#[test]
fn an_unambiguous_alias_is_expanded() {
    for (line, expected) in [
        ("mount db mnt -r", "db mnt -r"),
        ("-r open db mnt", "-r db mnt"),
        ("mount", "status"),
        ("sh Cargo.toml", "Cargo.toml --shell"),
        ("backup Cargo.toml copy", "snapshot Cargo.toml copy"),
        ("edit --backup b Cargo.toml /k", "--backup b Cargo.toml --edit=/k"),
        ("--generate man", "generate man"),
        ("--generate=fish", "generate completions fish"),
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(expected)), "{line}");
    }
    assert!(message_for("revert Cargo.toml").ends_with("boltfs undo Cargo.toml"));
    assert!(message_for("src").contains("the database before it is missing"));
}

#[test]
fn options_may_stand_before_a_command() {
    for (line, expected) in [
        ("-v umount mnt", "umount -v mnt"),
        ("-v grep db a", "grep --verbose db a"),
        ("-vv status", "status -vv"),
        ("--discard umount mnt", "umount --discard mnt"),
        ("--wait 3 check db", "check --wait 3 db"),
        ("--meta=1 check db", "check --meta=1 db"),
        ("--help umount", "umount --help"),
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(expected)), "{line}");
    }
    assert_eq!(
        message_for("-r check db"),
        "`boltfs check` has no option -r, which is for a mount. See: boltfs check --help"
    );
}

#[test]
fn a_key_path_joined_to_the_database_gets_a_suggestion() {
    assert_eq!(
        message_for("cat --raw Cargo.toml/members/7"),
        "Cargo.toml is a file; put a space before the path inside it. Try: boltfs cat --raw \
         Cargo.toml members/7"
    );
    for line in ["cat Cargo.toml members/7", "check Cargo.toml/x", "ls none/x"] {
        assert_eq!(meaning_of(line), Meaning::Run(words(line)), "{line}");
    }
}

#[test]
fn help_and_version_are_commands() {
    assert_eq!(meaning_of("help"), Meaning::Run(words("--help")));
    assert_eq!(meaning_of("help umount"), Meaning::Run(words("umount --help")));
    assert_eq!(meaning_of("version"), Meaning::Run(words("--version")));
    assert_eq!(meaning_of("db help"), Meaning::Run(words("db help")));
}

#[test]
fn a_mount_point_before_its_database_gets_a_suggestion() {
    assert_eq!(
        message_for("-r src Cargo.toml"),
        "src is a directory, and Cargo.toml is a file; the database comes first: boltfs -r \
         Cargo.toml src"
    );
}

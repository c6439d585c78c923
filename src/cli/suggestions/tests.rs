use super::*;
use crate::cli::aliases::{GENERAL_FORMS, ONLY_HELP};
use crate::cli::is_valid;

fn words(line: &str) -> Vec<OsString> {
    line.split_whitespace().map(OsString::from).collect()
}

fn meaning_of(line: &str) -> Meaning {
    interpret(&words(line), &definition())
}

/// Passes the `boltfs` command in `line` to the argument parser. No word of it may need quotes,
/// except after a `--`.
#[track_caller]
fn assert_accepted(line: &str) {
    let (_, args) = line.split_once("boltfs ").unwrap();
    let args: Vec<_> = words(args).into_iter().take_while(|word| word != "|").collect();
    assert!(is_valid(&args), "{line}");
}

/// Returns the message for a mistaken `line`, whose advice the argument parser must accept.
#[track_caller]
fn message_for(line: &str) -> String {
    let meaning = match meaning_of(line) {
        // The tests may run at a terminal.
        Meaning::Overview { hints, .. } => super::mistake("the mount point is missing", hints),
        meaning => meaning,
    };
    let Meaning::Mistake(message) = meaning else {
        panic!("{line} means {:?}", meaning_of(line));
    };
    message
        .notes
        .iter()
        .filter_map(|note| note.command.clone())
        .for_each(|it| assert_accepted(&String::from(it)));
    message.to_string()
}

/// Returns `line` with a real database in place of the word DB.
fn with_database(line: &str) -> String {
    line.replace("DB", "examples/app.db")
}

#[test]
fn the_parser_accepts_every_guess() {
    for form in GENERAL_FORMS {
        let without_redirection = form.line.split(['<', '>']).next().unwrap();
        assert_accepted(&with_database(without_redirection));
    }
    for (_, command) in ONLY_HELP {
        assert_accepted(&String::from(see_help(command).command.unwrap()));
    }
}

#[test]
fn an_unknown_command_gets_the_line_that_was_meant() {
    for (line, expected) in [
        ("etcd cat DB /k /l", "to read a key: boltfs cat DB /k /l"),
        ("etcd cat DB k", "see: boltfs cat --help"),
        ("etcd cat --prefix DB /k", "see: boltfs cat --help"),
        ("etcd cat /k", "see: boltfs cat --help"),
        ("etcd wipe DB", "see: boltfs wipe --help"),
        ("ectd get DB /k", "try: boltfs etcd get DB /k"),
        ("ectd compact DB", "did you mean etcd?"),
        ("etcd ls DB", "to list the keys: boltfs ls DB .etcd"),
        ("etcd check DB", "try: boltfs check DB"),
        ("etcd snapshot save DB", "see: boltfs snapshot --help"),
        ("DB ls users", "try: boltfs ls DB users"),
        ("DB", "to open a shell in it: boltfs DB --shell"),
    ] {
        let message = message_for(&with_database(line));
        assert!(message.ends_with(&with_database(expected)), "{line}: {message}");
    }
    for line in ["etcd get DB /k", "etcd --help", "etcd frobnicate DB"].map(with_database) {
        assert_eq!(meaning_of(&line), Meaning::Run(words(&line)));
    }
}

#[test]
fn a_word_before_a_database_is_taken_for_a_command() {
    let hint = |line| after_failure(&words(&with_database(line)))?.command.map(String::from);
    assert_eq!(hint("frobnicate DB users").as_deref(), Some("boltfs --help"));
    assert_eq!(hint("ls DB users"), None);
    assert_eq!(hint("missing src"), None);
}

#[test]
fn a_misplaced_database_is_moved_to_the_front() {
    let corrected =
        |line| misplaced_database(&words(&with_database(line)))?.command.map(String::from);
    for (line, expected) in [
        ("grep -i alice DB", "grep -i DB alice"),
        ("cat users/alice DB", "cat DB users/alice"),
        ("mv a/b --wait 1 a/c DB", "mv DB a/b --wait 1 a/c"),
        ("undo 5 DB", "undo DB 5"),
        ("load Cargo.toml DB", "load DB Cargo.toml"),
        ("etcd get /k DB", "etcd get DB /k"),
        ("etcd put Cargo.toml DB", "etcd put DB Cargo.toml"),
    ] {
        let command = corrected(line).expect(line);
        assert_eq!(command, format!("boltfs {}", with_database(expected)));
        assert_accepted(&command);
    }
    for line in [
        "cat DB DB",
        "cat none Cargo.toml",
        "load new DB",
        "wipe none DB",
        "diff none DB",
        "none DB",
        "etcd",
    ] {
        assert_eq!(corrected(line), None, "{line}");
    }
}

#[test]
fn grep_takes_o_for_only_matching() {
    for (line, expected) in [
        ("grep -o db x", "grep --only-matching db x"),
        ("grep db x -o", "grep db x --only-matching"),
        ("grep -ioE db x", "grep --only-matching -iE db x"),
        ("grep -oe -o db", "grep --only-matching -e -o db"),
        ("-v grep -o db x", "grep --verbose --only-matching db x"),
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(expected)), "{line}");
    }
    for line in [
        "grep -o names=hex db x",
        "grep -ionames=hex db x",
        "grep -o=names=hex db x",
        "grep -efoo db",
        "grep --regexp -o db",
        "grep db -- -o",
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(line)), "{line}");
    }
}

#[test]
fn a_word_near_a_command_gets_a_suggestion() {
    let suggestion_for = |line| {
        let message = message_for(line);
        let (_, command) = message.rsplit_once(": ").unwrap();
        command.to_owned()
    };
    assert_eq!(suggestion_for("unmount mnt"), "did you mean umount?");
    assert_eq!(suggestion_for("-v chekc db"), "boltfs check -v db");
    assert_eq!(suggestion_for("chekc"), "boltfs check --help");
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
        ("set --help", "put --help"),
        ("sh Cargo.toml", "Cargo.toml --shell"),
        ("backup Cargo.toml copy", "snapshot Cargo.toml copy"),
        ("--backup b -oraw vi Cargo.toml /k", "edit --backup b -oraw Cargo.toml /k"),
    ] {
        assert_eq!(meaning_of(line), Meaning::Run(words(expected)), "{line}");
    }
    assert!(message_for("revert Cargo.toml").contains("boltfs undo DB\n"));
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
        "`boltfs check` has no option -r, which is for a mount\nhint: see: boltfs check --help"
    );
}

#[test]
fn a_key_path_joined_to_the_database_gets_a_suggestion() {
    assert_eq!(
        message_for("cat --raw Cargo.toml/members/7"),
        "Cargo.toml is a file; put a space before the path inside it\nhint: try: boltfs cat --raw \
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
        "src is a directory, and Cargo.toml is a file\nhint: the database comes first: boltfs -r \
         Cargo.toml src"
    );
}

#[test]
fn no_command_with_an_option_for_commits_counts_as_reading() {
    let boltfs = definition();
    let commits = |command: &Command| {
        let mut ids = command.get_arguments().map(|arg| arg.get_id().as_str());
        ids.any(|id| ["dry_run", "strict", "in_place"].contains(&id))
    };
    for command in boltfs.get_subcommands() {
        assert!(!commits(command) || may_change_database(command, &[]), "{command}");
        for inner in command.get_subcommands().filter(|inner| commits(inner)) {
            assert!(may_change_database(command, &[inner.get_name().into()]), "{inner}");
        }
    }
}

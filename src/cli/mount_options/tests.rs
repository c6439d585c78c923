use std::path::PathBuf;

use super::*;
use crate::cli::args::Cli;
use crate::cli::help::definition;

fn parse_line(options: &str) -> Result<Cli> {
    let line = ["db", "mnt"].into_iter().chain(options.split_whitespace());
    crate::cli::parse(definition(), &line.map(OsString::from).collect::<Vec<_>>())
        .map(|(cli, _)| cli)
}

/// Returns the parsed options without the text of `-o`, or the kind of error.
fn outcome(options: &str) -> Result<String, ErrorKind> {
    let mut cli = parse_line(options).map_err(|e| e.kind())?;
    cli.flags.options.clear();
    Ok(format!("{cli:?}"))
}

/// Returns a valid value of `flag`, with its equals sign.
fn sample_value(flag: &Arg) -> &'static str {
    match flag.get_id().as_str() {
        _ if !takes_value(flag) => "",
        "k8s" | "values" => "=json",
        "names" => "=hex",
        _ => "=1",
    }
}

/// An option as a flag, and as an argument with `-o`.
struct Spellings {
    flag: String,
    word: Option<String>,
}

/// Returns every flag of a mount.
fn all_options() -> Vec<Spellings> {
    let boltfs = definition();
    let spellings = boltfs.get_arguments().filter_map(|flag| {
        let value = sample_value(flag);
        let word = WORDS.iter().find(|word| flag.get_id() == word.flag);
        Some(Spellings {
            flag: format!("--{}{value}", flag.get_long()?),
            word: word.map(|word| format!("-o {}{value}", word.name)),
        })
    });
    spellings.collect()
}

#[test]
fn each_word_means_its_flag() {
    let boltfs = definition();
    assert_eq!(words_and_flags(&boltfs).count(), WORDS.len());
    let default = outcome("");
    for Spellings { flag, word } in all_options() {
        let Some(word) = word else { continue };
        let expected = outcome(&flag);
        assert!(expected.is_ok() && expected != default, "{flag}");
        assert_eq!(outcome(&word), expected, "{word}");
        let is_repeatable =
            ["--encryption-config=", "--allow="].iter().any(|it| flag.starts_with(it));
        if !is_repeatable {
            assert_eq!(outcome(&format!("{word} {word}")), expected, "{word}");
            assert_eq!(outcome(&format!("{flag} {word}")), expected, "{word}");
        }
    }
}

#[test]
#[ignore = "slow: scripts/test --all"]
fn each_pair_of_options_means_the_same_in_every_spelling() {
    let options = all_options();
    let mut conflicts = 0;
    for first in &options {
        let Some(word) = &first.word else { continue };
        for second in options.iter().filter(|other| other.flag != first.flag) {
            let expected = outcome(&format!("{} {}", first.flag, second.flag));
            conflicts += usize::from(expected == Err(ErrorKind::ArgumentConflict));
            for other in std::iter::once(&second.flag).chain(&second.word) {
                let line = format!("{word} {other}");
                let is_read_only = line.contains("-o ro") || line.contains("--read-only");
                if is_read_only && line.contains("-o backup") {
                    assert_eq!(outcome(&line), outcome("-r"), "{line}");
                } else {
                    assert_eq!(outcome(&line), expected, "{line}");
                }
            }
        }
    }
    assert!(conflicts >= 20, "{conflicts}");
}

#[test]
fn the_last_word_wins_but_not_over_a_flag() {
    for Word { name, opposite, .. } in WORDS {
        let Some(opposite) = opposite else { continue };
        let on = outcome(&format!("-o {name}"));
        assert_eq!(outcome(&format!("-o {name},{opposite}")), outcome(""));
        assert_eq!(outcome(&format!("-o {opposite} -o {name}")), on);
    }
    assert_eq!(outcome("-o ro,rw --output=f"), outcome("--output=f"));
    assert_eq!(outcome("-o ro,backup=f,rw"), outcome("--backup=f"));
    assert_eq!(outcome("-r -o rw"), outcome("-r"));
    assert_eq!(outcome("-o meta=0,meta=1"), outcome("--meta=1"));
    assert_eq!(outcome("--meta=0 -o meta=1"), Err(ErrorKind::InvalidValue));
    for (list, last) in
        [("allow_other,allow_root", "allow_root"), ("allow_root,allow_other", "allow_other")]
    {
        assert_eq!(outcome(&format!("-o {list}")), outcome(&format!("-o {last}")));
    }
    let cli = parse_line("-o encryption-config=a,encryption-config=b --encryption-config c");
    let files = ["a", "b", "c"].map(PathBuf::from);
    assert_eq!(cli.unwrap().flags.view.keys.key_files, files);
}

#[test]
fn generic_mount_options_are_accepted() {
    assert_eq!(
        outcome("-o ro,dev,suid,nofail,_netdev,x-systemd.automount,user=bob,,"),
        outcome("-r")
    );
}

#[test]
fn owner_and_permissions() {
    let given = parse_line("-o uid=12,gid=root,umask=027").unwrap().flags.mount_only;
    assert_eq!(given.uid, Some(12));
    assert_eq!(given.gid, Some(0));
    assert_eq!(given.umask, Some(0o27));
    assert_eq!(parse_line("-o uid=root").unwrap().flags.mount_only.uid, Some(0));
}

#[test]
fn invalid_values_are_refused() {
    let invalid = "uid= uid uid=nobody-of-this-name gid=-1 umask=8 umask=1777 umask k8s=xml \
                   names=x values=x meta meta= meta=2 backup= backup wal-dir encryption-config=";
    for word in invalid.split(' ') {
        let message = parse_line(&format!("-o {word}")).unwrap_err().to_string();
        let name = word.split('=').next().unwrap();
        assert!(message.contains(&format!("mount option '{name}=")), "{message}");
    }
}

#[test]
fn a_value_may_hold_commas() {
    let backup = |list| parse_line(&format!("-o {list}")).unwrap().flags.backup.unwrap();
    assert_eq!(backup(r"rw,backup=/a\,b\\c,raw"), PathBuf::from(r"/a,b\c"));
    assert_eq!(backup(r#"backup="/a,b",rw"#), PathBuf::from("/a,b"));
    assert_eq!(backup(r#"backup=/a"b,rw"#), PathBuf::from(r#"/a"b"#));
    assert_eq!(backup(r"backup=/a\b=c"), PathBuf::from(r"/a\b=c"));
    assert_eq!(backup("backup=-r"), PathBuf::from("-r"));
    assert!(parse_line(r#"-o backup="/a,b",ro"#).unwrap().flags.read_only);
    let line = [&b"db"[..], b"mnt", b"-obackup=/\xff"].map(|arg| OsStr::from_bytes(arg).into());
    let backup = crate::cli::parse(definition(), &line).unwrap().0.flags.backup.unwrap();
    assert_eq!(backup.as_os_str().as_bytes(), b"/\xff");
}

#[test]
fn unknown_options_are_refused() {
    for (list, expected) in [
        ("ro,alow_other", "unknown mount option 'alow_other'"),
        ("ro=1", "unknown mount option 'ro=1'"),
        ("remount,ro", "remount is not supported"),
        ("rw,user_id=0,group_id=0,default_permissions,remount", "remount is not supported"),
    ] {
        let message = parse_line(&format!("-o {list}")).unwrap_err().to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[cfg(mounts)]
#[test]
fn a_sloppy_mount_drops_unknown_options() {
    let known = |list: &str| without_unknown(&definition(), OsStr::new(list));
    assert_eq!(known("ro,alow_other,raw,uid="), "ro,raw,uid=");
    assert_eq!(known(r#"backup=/a\,b\\"c,hm"#), r#"backup=/a\,b\\\"c"#);
}

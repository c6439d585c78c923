use std::path::PathBuf;

use super::*;

#[test]
fn the_definitions_are_sound() {
    definition().debug_assert();
}

#[test]
fn help_fits_a_screen() {
    let help = definition().term_width(80).render_help().to_string();
    for word in ["boltfs db mnt", "export", "apply", "cat", "\netcd    etcd status|get"] {
        assert!(help.contains(word), "{help}");
    }
    assert!(help.lines().count() <= 24, "{} lines:\n{help}", help.lines().count());
    assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
}

fn parse(args: &str) -> Cli {
    let args: Vec<_> = args.split(' ').skip(1).map(OsString::from).collect();
    super::parse(definition(), &args).unwrap().0
}

#[test]
fn a_database_may_have_the_name_of_a_command() {
    let cli = parse("boltfs ./umount mnt");
    assert!(cli.command.is_none());
    assert_eq!(cli.database.unwrap(), PathBuf::from("./umount"));
    assert!(parse("boltfs umount mnt").command.is_some());
    assert_eq!(parse("boltfs db umount").point.unwrap(), PathBuf::from("umount"));
}

#[test]
fn options_may_come_last_as_mount_gives_them() {
    let cli = parse("boltfs db mnt -o ro,allow_other,dev,suid");
    assert_eq!(cli.flags.options, ["ro,allow_other,dev,suid"]);
}

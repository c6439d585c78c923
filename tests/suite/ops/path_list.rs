//! `boltfs rm --files-from` deletes exactly the listed paths.

use std::fs;

use boltfs::value::name::{Parent, encode};
use boltfs::value::path_list::parse;

use crate::common::case::Case;
use crate::common::environment::commit_unsafe_edits;
use crate::common::rng::seeded;
use crate::ops::assert_refused;

#[test]
fn a_list_is_read_as_editors_save_it() {
    let case = Case::rich();
    case.sh_ok("cp db start; boltfs rm db b/text b/line");
    let expected = case.content();
    for (print, option) in [
        (r"printf 'b/text\nb/line'", ""),
        (r"printf '\xef\xbb\xbfb/text\r\n\r\n \nb/line\r\nb/text\r\n'", ""),
        (r"printf 'b/text\r\nb/line\r\n' | iconv -t UTF-16", ""),
        (r"printf 'b/text\0b/line\0\n'", "-0"),
        ("echo b/text", "--glob 'b/l*'"),
    ] {
        case.sh_ok(&format!("cp start db; {print} | boltfs rm db --files-from - {option}"));
        expected.assert_same(&case.content(), print);
    }
    case.sh_ok("cp start db; boltfs rm -r db --files-from /dev/null; cmp db start");
}

#[test]
fn a_wrong_list_deletes_nothing() {
    let case = Case::rich();
    for (list, option, reason) in [
        ("b/text\nb/*\n", "-r", "has no"),
        ("b/text\nc/\n", "-f", "is a bucket"),
        ("b/text\0b/line\0", "-f", "add -0"),
        ("b/text\nb/line\n", "-f0", "leave out -0"),
        ("b/text\n\x1b[35mb/line\n", "-f", "entry 2"),
    ] {
        fs::write(case.join("list"), list).unwrap();
        assert_refused(&case, &format!("rm {option} db --files-from list"), reason);
    }
    assert_refused(&case, "rm -f db --files-from none", "cannot read");
    case.sh_ok("not boltfs rm db --files-from - <&-");
}

#[test]
fn a_listed_path_never_selects_another_key() {
    commit_unsafe_edits();
    let case = Case::new();
    case.sh_ok(
        r#"for key in $'\xef\xbb\xbfb/k' 'b/*' 'b/k '; do printf old | boltfs put -p db "$key"; done
          boltfs grep -l db old | tac >list
          boltfs rm db --files-from list
          boltfs rm -f db --files-from list"#,
    );
    assert_eq!(case.content().count(), (1, 2));
    assert!(case.value("b", "k").is_some());
}

#[test]
fn every_printed_path_is_accepted() {
    for name in ["all-bytes.db", "weird-keys.db", "long-keys.db"] {
        let case = Case::of_fixture(name);
        let (_, buckets) = case.content().count();
        case.sh_ok(
            "cp db start
             boltfs grep -lZ db '' | boltfs rm -0 db --files-from -
             not boltfs grep db ''
             cp start db
             boltfs ls -R db | grep -av '/$' | boltfs rm db --files-from -",
        );
        assert_eq!(case.content().count(), (0, buckets), "{name}");
        case.sh_ok("cp start db; boltfs ls -R db | boltfs rm -r db --files-from -");
        assert_eq!(case.content().count(), (0, 0), "{name}");
    }
}

#[test]
fn the_paths_of_random_keys_are_parsed_unchanged() {
    let parts = ["a", " ", "\r", "\n", "\0", "\t", "\u{85}", "\u{2028}", "\u{feff}", "#", "\\"];
    seeded(0x1157, 5000, |_, rng| {
        let key: String = (0..rng.range(1, 9)).map(|_| *rng.pick(&parts)).collect();
        let name = String::from_utf8(encode(key.as_bytes(), Parent::Other)).unwrap();
        let paths = [format!("{name}/"), format!("b/{name}")];
        let (ending, separator) = *rng.pick(&[("\n", b'\n'), ("\r\n", b'\n'), ("\0", 0)]);
        assert_eq!(parse(paths.join(ending).as_bytes(), separator).unwrap(), paths);
    });
}

//! Access control, and protection from hostile databases and hostile local users.
//!
//! In these tests root owns the database, and `nobody` is the untrusted user.

mod hostile_names;
mod new_files;
mod options;
mod other_users;
mod planted_files;

use std::fs;

use crate::common::case::Case;
use crate::common::process::{Output, run};

/// Defines `nobody COMMAND`, and `fresh`, which restores `db`.
const PREAMBLE: &str = r#"
nobody() { setpriv --reuid=65534 --regid=65534 --clear-groups env PATH=/usr/bin:/bin "$@"; }
fresh() { rm -rf db* bak* out*; cp orig db; }
"#;

/// Creates a world-readable directory with `orig`, a copy of the default database, and a copy of
/// `boltfs` that other users can run.
fn case() -> Case {
    let case = Case::new();
    case.sh_ok(
        r#"
        chmod 755 .
        cp "$(command -v boltfs)" boltfs
        chmod 755 boltfs
        cp db orig
        chmod 600 db orig
    "#,
    );
    case
}

/// Runs a bash script after [`PREAMBLE`], stopping at the first failing command.
#[track_caller]
fn run_script(case: &Case, lines: &str) -> Output {
    fs::write(case.join("script"), crate::common::process::script(&[PREAMBLE, lines].concat()))
        .unwrap();
    run(case.command("bash").args(["-euo", "pipefail", "script"]))
}

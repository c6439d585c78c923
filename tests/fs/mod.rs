//! Tests of the statements in docs/semantics.md, on the file system without a mount.

mod attributes;
mod buckets;
mod commit;
mod control_dir;
mod damage;
mod directory_limit;
mod discard;
mod files;
mod journal_content;
mod journal_truncation;
mod names;
mod partial_recovery;
mod races;
mod random;
mod values;

/// Asserts that `$call` fails with an error that matches `$error`.
macro_rules! assert_refused {
    ($call:expr, $error:pat) => {
        match $call {
            Err($error) => {}
            Err(e) => panic!("{}: {e:?}", stringify!($call)),
            Ok(_) => panic!("{}: not refused", stringify!($call)),
        }
    };
}
use assert_refused;

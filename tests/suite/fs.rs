//! Tests of the statements in docs/reference/, on the file system without a mount.

// Quick tier: needs bbolt.
mod attributes;
// Quick tier: needs bbolt.
mod buckets;
// Quick tier: needs bbolt.
mod commit;
// Quick tier: needs bbolt.
mod control_dir;
// Quick tier.
mod damage;
mod directory_limit;
// Quick tier.
mod discard;
// Quick tier: needs bbolt.
mod files;
mod journal_content;
mod journal_truncation;
// Quick tier: needs bbolt.
mod names;
mod partial_recovery;
mod races;
mod random;
// Quick tier: needs bbolt.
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

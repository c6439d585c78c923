//! Errors: a match without a wildcard goes on compiling.

use std::collections::HashSet;
use std::io;

use boltfs::bolt::error::{Damage, EditError, ErrorKind, Limit, OpenError};
use boltfs::bolt::{CommitError, Error, Result};

fn zeroed_page() -> Error {
    Error::Page { pgid: 7, damage: Damage::Zeroed }
}

fn empty_key() -> Error {
    Error::Edit { key: Vec::new(), why: EditError::EmptyKey }
}

#[test]
fn every_error_can_be_told_apart() {
    let look = |e: io::Error| -> Result<()> { Err(Error::io("look", e)) };
    let found = look(io::ErrorKind::NotFound.into());
    assert!(found.is_err_and(|e| error_kind(&e) == "io"));
    assert_eq!(error_kind(&Error::other("mine")), "other");
    assert_eq!(error_kind(&zeroed_page()), "damage");
    assert_eq!(error_kind(&empty_key()), "edit");
    assert_eq!(error_kind(&OpenError::Empty.into()), "open");
    let error = CommitError::from(Error::Limit(Limit::FileSize));
    assert_eq!(commit_error_kind(&error), "limit");
    assert!(!error.is_committed());
}

#[test]
fn an_error_has_one_of_the_kinds_of_1_0_0() {
    use ErrorKind::*;
    let kinds = HashSet::from([
        Locked,
        NoSuchFile,
        NoSuchBucket,
        AlreadyExists,
        NotADatabase,
        Unsupported,
        Corrupted,
        Changed,
        NeedsRollback,
        AfterCommit,
        OutcomeUnknown,
        NeedsReopen,
        ReadOnly,
        InvalidEdit,
        LimitExceeded,
        Io,
        Other,
    ]);
    for (error, kind) in [
        (Error::other("mine"), Other),
        (zeroed_page(), Corrupted),
        (empty_key(), InvalidEdit),
        (Error::Limit(Limit::FileSize), LimitExceeded),
        (OpenError::Empty.into(), NotADatabase),
    ] {
        assert_eq!(kinds.get(&error.kind()).copied(), Some(kind));
    }
}

fn commit_error_kind(error: &CommitError) -> &'static str {
    match error {
        CommitError::NotCommitted(why) => error_kind(why),
        CommitError::Changed { what: _ } => "changed",
        CommitError::Unknown { why, shows: None | Some(_), txid: _ } => error_kind(why),
    }
}

fn error_kind(error: &Error) -> &'static str {
    match error {
        Error::Io { doing: _, source: _ } => "io",
        Error::Open(why) => open_error_kind(why),
        Error::Page { pgid: _, damage } => damage_kind(damage),
        Error::Edit { key: _, why } => edit_error_kind(why),
        Error::LostEdit { what: _, source: _ } => "lost edit",
        Error::Limit(Limit::Transactions | Limit::FileSize | Limit::PageSize { len: _ }) => "limit",
        Error::Contradiction(_) => "contradiction",
        Error::Other(_) => "other",
    }
}

fn edit_error_kind(why: &EditError) -> &'static str {
    match why {
        EditError::EmptyKey
        | EditError::KeyTooLong { len: _, most: _ }
        | EditError::ValueTooLong { len: _ }
        | EditError::KeyInRoot
        | EditError::IsBucket
        | EditError::NoBucket
        | EditError::Exists => "edit",
    }
}

fn open_error_kind(why: &OpenError) -> &'static str {
    match why {
        OpenError::Empty
        | OpenError::NeverInitialised
        | OpenError::MetasLost { data: _ }
        | OpenError::NotBolt
        | OpenError::BigEndian
        | OpenError::Version(_)
        | OpenError::Checksum
        | OpenError::PageSize(_)
        | OpenError::PageSizeConflict(_, _)
        | OpenError::Truncated { need: _, have: _, other_fits: _ }
        | OpenError::HighWaterMark(_)
        | OpenError::Root { root: _, hwm: _ }
        | OpenError::NoSuchMeta(_) => "open",
    }
}

fn damage_kind(damage: &Damage) -> &'static str {
    match damage {
        Damage::OutOfRange { hwm: _ }
        | Damage::PastEndOfFile
        | Damage::Zeroed
        | Damage::WrongId { found: _ }
        | Damage::WrongKind { found: _, want: _ }
        | Damage::OverflowPastEnd { overflow: _ }
        | Damage::CountPastEnd { count: _ }
        | Damage::CountTooLow { count: _ }
        | Damage::NoChild
        | Damage::ElementOutside { index: _ }
        | Damage::EmptyKey { index: _ }
        | Damage::Unsorted { index: _ }
        | Damage::Displaced
        | Damage::Misshapen
        | Damage::Cycle
        | Damage::Shared
        | Damage::TooDeep
        | Damage::BucketValue { len: _ }
        | Damage::BucketCycle
        | Damage::Unreadable
        | Damage::Gone => "damage",
    }
}

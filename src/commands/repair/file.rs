//! The part of `boltfs repair` that repairs a database file, and its messages.

use std::path::Path;

use os_display::Quotable;

use super::outcome::Outcome;
use crate::bolt::Committed;
use crate::bolt::check::{Kind, Severity};
use crate::commands::size::size;
use crate::etcd::is_etcd;
use crate::host::failure::{Failure, Result};
use crate::host::terminal::logging::say;
use crate::host::terminal::message::Message;
use crate::keyspace::wal::WalOptions;
use crate::open;
use crate::ops::repair_file::{FileRepair, Original, Refusal, Trust};
use crate::store::commit::notes::unlisted_pages;
use crate::store::commit::transaction::{Transaction, TransactionRequest};
use crate::store::lost_writes::{self, COPY_DATA_DIRECTORY};
use crate::view::plural::{count, subject};

/// Repairs the database file of `request`, and prints what was done.
///
/// # Errors
/// The repair was refused or failed.
pub fn repair(request: &TransactionRequest, wal: WalOptions) -> Result<Outcome> {
    let transaction = open::transaction(request, wal)?;
    let path = transaction.path().to_owned();
    let repair = FileRepair::decide(transaction, request);
    let repair = repair.map_err(|refusal| refused(&path, &refusal))?;
    if repair.plan.is_empty() {
        repair.transaction.copy_unchanged()?;
        say(&nothing_to_do(&repair));
        return Ok(match repair.trust {
            Trust::Verified | Trust::Unverified => Outcome::NothingToDo,
            Trust::Stale => Outcome::WithLosses,
        });
    }
    let original = match repair.keep_original() {
        Original::NotCopied => None,
        Original::Kept(place) => Some(format!(
            "the database as it was before is kept in {}",
            place.maybe_quote()
        )),
        Original::CannotBeKept(why) if request.force => {
            Some(format!("the original is not kept: {}", why.what()))
        }
        Original::CannotBeKept(why) => return Err(no_copy(&repair.transaction, &why)),
    };
    let done = repair.commit()?;
    let mut notes = Vec::from_iter(original);
    notes.extend(done.notes);
    say(&describe(&repair, &done.committed, notes));
    Ok(match repair.trust {
        Trust::Verified if repair.plan.go_back => Outcome::RolledBack,
        Trust::Verified => Outcome::Exact,
        Trust::Unverified | Trust::Stale => Outcome::WithLosses,
    })
}

fn refused(path: &Path, refusal: &Refusal) -> Failure {
    let shown = path.maybe_quote();
    let (what, force) = match refusal {
        Refusal::Damaged {
            first,
            errors,
            can_be_forced,
        } => {
            let first = first.as_ref();
            let first = first.map_or(String::new(), |f| format!(": {}: {}", f.place, f.text));
            let what = format!(
                "content of {shown} is damaged ({}), and no complete state was found{first}",
                count(*errors, "error")
            );
            (what, can_be_forced.then_some("keeps the stale content"))
        }
        Refusal::Excessive(rollback) => {
            let what = format!(
                "a rollback of {shown} to {} loses more than the damage did, and leaves {}",
                lost_writes::name(rollback),
                lost_writes::cost(rollback)
            );
            (what, Some("rolls back"))
        }
    };
    let force = force.map_or(String::new(), |effect| format!("; --force {effect}"));
    Failure::new(
        what,
        format!(
            "Nothing was written{force}. Save what can be read in a new database: boltfs salvage \
             {shown} OUT"
        ),
    )
}

/// Returns the refusal to repair a damaged file in place without a copy of it.
fn no_copy(transaction: &Transaction, why: &Failure) -> Failure {
    let shown = transaction.path().maybe_quote();
    Failure::new(
        format!(
            "a repair keeps a copy of the damaged {shown}, which needs {}, and {}",
            size(transaction.base.file_len()),
            why.what()
        ),
        "Nothing was written. Add --backup FILE for a copy elsewhere, or make room; --force \
         repairs without a copy.",
    )
}

fn nothing_to_do(repair: &FileRepair) -> String {
    let transaction = &repair.transaction;
    let path = transaction.path().maybe_quote();
    let mut text = format!("nothing to repair in {path}");
    if repair.trust != Trust::Verified {
        text.push_str(&format!(
            ", but its content is not verified: see `boltfs check {path}`"
        ));
    } else if transaction.report.findings.count(Severity::Warning) > 0 {
        text.push_str(&format!(
            ": the warnings of `boltfs check {path}` do not affect bbolt"
        ));
    }
    let mut findings = transaction.report.findings.iter();
    if findings.any(|found| found.kind == Kind::NoFreelist) && !is_etcd(&transaction.base) {
        text.push_str(&format!(
            ". The file has no freelist, which applications built with boltdb/bolt 1.3.1 need. To \
             add one: boltfs compact --in-place {path}"
        ));
    }
    if let Some(output) = transaction.output().filter(|_| !transaction.is_dry_run()) {
        text.push_str(&format!("; {} is a copy of it", output.maybe_quote()));
    }
    text
}

/// Describes the transaction `done`, with `notes` on its files.
fn describe(repair: &FileRepair, done: &Committed, mut notes: Vec<String>) -> Message {
    let transaction = &repair.transaction;
    let path = transaction.path().maybe_quote();
    let target = transaction.target().maybe_quote();
    let what = if transaction.is_dry_run() {
        format!("dry run, nothing was written; would repair {path}")
    } else if transaction.output().is_some() {
        format!("{target} is a repaired copy of {path}")
    } else {
        format!("repaired {target}")
    };
    let result = match &repair.rollback {
        Some(rollback) => format!(
            "rolled back to {}, with {}",
            lost_writes::name(rollback),
            lost_writes::cost(rollback)
        ),
        None => structure(repair, done),
    };
    notes.extend(unlisted_pages(done.pages_unlisted));
    if transaction.report.findings.dropped() > 0 {
        notes.push("there are more errors than one check lists: repair it again".to_owned());
    }
    if repair.trust != Trust::Verified {
        notes.extend(lost_writes::id_gaps(&transaction.base, &[]));
        notes.push(format!("{}. {COPY_DATA_DIRECTORY}", doubt(repair)));
    }
    Message {
        text: format!("{what}: {result}"),
        notes,
    }
}

/// Describes a repair that changes no content.
fn structure(repair: &FileRepair, done: &Committed) -> String {
    let (plan, transaction) = (&repair.plan, &repair.transaction);
    let mut steps = Vec::new();
    if plan.go_back {
        steps.push("this state is the current one again".to_owned());
    }
    if plan.freelist {
        steps.push("the freelist is rebuilt".to_owned());
    }
    if plan.meta {
        steps.push("both meta pages are valid".to_owned());
    }
    if !plan.buckets.is_empty() {
        let buckets = subject(plan.buckets.len() as u64, "bucket");
        steps.push(format!("{buckets} rewritten"));
    }
    let content = if repair.trust == Trust::Verified {
        "all content".to_owned()
    } else {
        format!(
            "the {}",
            count(transaction.report.counts.keys, "readable key")
        )
    };
    format!(
        "transaction {} has {content} of transaction {}; {}",
        done.meta.txid,
        transaction.base.meta().txid,
        steps.join(", ")
    )
}

/// Says why the content of the result is not proved.
fn doubt(repair: &FileRepair) -> String {
    match (&repair.rollback, repair.trust) {
        (_, Trust::Stale) => "the result has stale content".to_owned(),
        (Some(rollback), _) => format!(
            "this state {}. It is not proved: the disk has lost writes, and a stale page that fits \
             its place cannot be seen",
            lost_writes::evidence(rollback)
        ),
        (None, _) => "the content is not verified: no freelist accounts for the tree, so any \
                      bucket may have a stale page"
            .to_owned(),
    }
}

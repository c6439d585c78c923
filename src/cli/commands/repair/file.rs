//! The messages of `boltfs repair` for a database file.

use os_display::Quotable;

use crate::etcd::repair::{RepairCommit, RepairedFile, Trust};
use crate::fs::database::lost_writes::{self, COPY_DATA_DIRECTORY};
use crate::host::terminal::message::Message;
use crate::host::text::plural::{count, subject};

/// Describes the repair of a database file.
pub fn describe(repaired: &RepairedFile) -> Message {
    let Some(commit) = &repaired.commit else {
        return describe_unchanged(repaired).into();
    };
    let path = repaired.database.maybe_quote();
    let action = if repaired.is_dry_run {
        format!("dry run, nothing was written; would repair {path}")
    } else if let Some(output) = &repaired.output {
        format!("{} is a repaired copy of {path}", output.maybe_quote())
    } else {
        format!("repaired {path}")
    };
    let result = match &commit.rollback {
        Some(rollback) => format!(
            "rolled back to {}, with {}",
            lost_writes::describe_state(rollback),
            lost_writes::describe_cost(rollback)
        ),
        None => describe_structural_repair(commit, repaired.trust),
    };
    let mut notes = commit.notes.clone();
    if repaired.trust != Trust::Verified {
        let doubt = describe_doubt(commit, repaired.trust);
        notes.push(format!("{doubt}. {COPY_DATA_DIRECTORY}"));
    }
    Message {
        text: format!("{action}: {result}"),
        notes,
    }
}

fn describe_unchanged(repaired: &RepairedFile) -> String {
    let path = repaired.database.maybe_quote();
    let mut text = format!("nothing to repair in {path}");
    if repaired.trust != Trust::Verified {
        text.push_str(&format!(
            ", but its content is not verified: see `boltfs check {path}`"
        ));
    } else if repaired.has_warnings {
        text.push_str(&format!(
            ": the warnings of `boltfs check {path}` do not affect bbolt"
        ));
    }
    if repaired.may_need_freelist {
        text.push_str(&format!(
            ". The file has no freelist, which applications built with boltdb/bolt 1.3.1 need. To \
             add one: boltfs compact --in-place {path}"
        ));
    }
    if let Some(output) = &repaired.output
        && !repaired.is_dry_run
    {
        text.push_str(&format!("; {} is a copy of it", output.maybe_quote()));
    }
    text
}

/// Describes a repair that changes no content.
fn describe_structural_repair(commit: &RepairCommit, trust: Trust) -> String {
    let plan = &commit.plan;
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
    let content = if trust == Trust::Verified {
        "all content".to_owned()
    } else {
        format!("the {}", count(commit.keys, "readable key"))
    };
    format!(
        "transaction {} has {content} of transaction {}; {}",
        commit.new_txid,
        commit.old_txid,
        steps.join(", ")
    )
}

/// Says why the content of the result is not proved.
fn describe_doubt(commit: &RepairCommit, trust: Trust) -> String {
    match (&commit.rollback, trust) {
        (_, Trust::Stale) => "the result has stale content".to_owned(),
        (Some(rollback), _) => format!(
            "this state {}. It is not proved: the disk has lost writes, and a stale page that fits \
             its place cannot be seen",
            lost_writes::describe_evidence(rollback)
        ),
        (None, _) => "the content is not verified: no freelist accounts for the tree, so any \
                      bucket may have a stale page"
            .to_owned(),
    }
}

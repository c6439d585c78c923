//! Recovers etcd's last state from a damaged data directory, and makes the plan for it.
//!
//! Each source gives a candidate, and each candidate is audited against all inputs. The first one
//! with a clean audit is taken, or else the one with the fewest contradictions. An input that is
//! ahead of the directory can then take its place.
//!
//! # Invariant
//!
//! The choice of a source can make the result worse, but cannot make it look better than it is.
//! Whichever candidate is taken, the plan carries that candidate's own doubts and its audit, and
//! [`Plan::exactness`] is the least that both allow. The audit compares keys and executes no
//! request, so it does not repeat a mistake of the replay or the rebuild.
//!
//! The WALs of the members can prove that the state has every acknowledged write. With that proof,
//! the plan has no doubt about a lost end of the WAL, nor about other members. Without it, the plan
//! has the second doubt if other members may be ahead. An input's own doubt about other members is
//! always dropped first, because its plan has compared no other WAL.
//!
//! The files of the directory are only read.

mod candidate;
mod options;
mod sources;

use std::path::PathBuf;

use self::candidate::Candidate;
pub use self::options::RecoveryOptions;
use self::sources::Sources;
use super::diagnosis::{Diagnosis, DirectoryFiles, applied_of};
use super::input::{Input, OtherMember};
use super::plan::{Plan, Refusal, StateSource};
use super::recovered::Recovered;
use crate::etcd::audit::{AuditEvidence, OtherState};
use crate::etcd::membership::compare::quorum::{Quorum, RaftLog};
use crate::etcd::membership::peers::Peers;
use crate::etcd::meta::Cluster;
use crate::etcd::mvcc::index::Index;
use crate::etcd::rebuild::report::Unproved;
use crate::etcd::wal::continuity::{self, Continuity};
use crate::etcd::wal::read::Wal;
use crate::host::failure::Result;
use crate::host::terminal::progress::Progress;

/// Recovers the last state of the directory, which need not be damaged.
///
/// # Errors
/// A file cannot be read, or the result cannot be written.
pub fn recover(
    files: &DirectoryFiles,
    diagnosis: &Diagnosis,
    options: RecoveryOptions<'_>,
    progress: &Progress,
) -> Result<Recovered> {
    // The state of a member that is too damaged for a true one is a guess. A guess cannot refute a
    // true state that has reached the member's raft index and every revision on its pages.
    let (true_inputs, guesses): (Vec<_>, Vec<_>) = options
        .inputs
        .iter()
        .cloned()
        .partition(Input::is_true_state);
    if !guesses.is_empty() {
        let without_guesses = RecoveryOptions {
            inputs: &true_inputs,
            ..options
        };
        let recovered = recover_from(files, diagnosis, without_guesses, options.inputs, progress)?;
        let plan = &recovered.plan;
        let mut members = guesses.iter().flat_map(|guess| &guess.member);
        let is_reached = |other: &OtherMember| {
            other.plan.index <= plan.index && other.plan.highest_revision <= plan.revision
        };
        if plan.is_true_state() && members.all(is_reached) {
            return Ok(recovered);
        }
    }
    recover_from(files, diagnosis, options, options.inputs, progress)
}

/// Recovers the state, with each input of `options` as a witness. The WALs of `all_inputs` count
/// for quorum.
fn recover_from(
    files: &DirectoryFiles,
    diagnosis: &Diagnosis,
    options: RecoveryOptions<'_>,
    all_inputs: &[Input],
    progress: &Progress,
) -> Result<Recovered> {
    let wal = files.read_wal()?;
    let evidence = gather_evidence(files, &wal, options.inputs);
    let peers = peer_logs(all_inputs, &wal);
    let mut sources = Sources::new(files, &wal, &evidence, options, progress);
    // The replay of a state writes raft's membership to its database.
    if let Some(input) = all_inputs.iter().find(|input| input.member.is_some()) {
        let log = files.raft_log(&wal, &[]);
        let logs = peers.iter().copied().chain([&log]);
        let quorum = Quorum::new(logs, &Cluster::read(&input.state).members);
        sources.peer_commit_index = quorum.committed_index(&log);
    }
    let mut best = sources.best_candidate(diagnosis)?;
    let own_log = files.raft_log(&wal, &best.report.unproved);
    let chosen_input = prefer_inputs(&mut best, &sources, options.inputs);
    let chosen_member = chosen_input.and_then(|input| input.member.as_ref());
    let source_log = chosen_member.map_or(&own_log, |member| &member.log);
    if let Some(wal_files) = &files.wal {
        wal_files.verify()?;
    }

    let index = applied_of(&best.snapshot);
    let logs = peers.iter().copied().chain([&own_log]);
    let quorum = Quorum::new(logs, &Cluster::read(&best.snapshot).members);
    let members = files.members(&best.snapshot, &wal, options.inputs);
    let member_id = infer_member_id(&wal, &quorum.voters, &peers);
    let other_members = Peers::of(&members, member_id).possibly_ahead();
    let doubts = &mut best.report.unproved;
    if quorum.has_every_write(source_log, index) {
        doubts.retain(|doubt| !matches!(doubt, Unproved::LostWalEnd { .. }));
    } else if other_members > 0 {
        let members = other_members as u64;
        doubts.push(Unproved::OtherMembers { members });
    }

    let served = files.directory.served_revision_after(best.revision);
    let served_revision = served.as_ref().map_or(0, |served| served.revision);
    let mut plan = Plan {
        faults: diagnosis.faults.clone(),
        has_sound_database: diagnosis.database.is_some(),
        source: best.source,
        keys: best.keys,
        revision: best.revision,
        index,
        member_id,
        members,
        other_members,
        v2_keys: files.directory.count_v2_keys(&wal),
        report: best.report,
        audit: best.audit,
        served,
        highest_revision: served_revision.max(evidence.revision()),
        inputs: input_paths(options.inputs),
        not_replayed: sources.not_replayed,
        refusals: Vec::new(),
    };
    plan.refusals = collect_refusals(&plan, files, diagnosis);
    Ok(Recovered {
        plan,
        file: best.file,
        snapshot: best.snapshot,
        checksum: best.checksum,
    })
}

fn input_paths(inputs: &[Input]) -> Vec<PathBuf> {
    inputs.iter().map(|input| input.path.clone()).collect()
}

/// Replaces `best` by each better state of the `inputs`. Returns the last such input.
fn prefer_inputs<'a>(
    best: &mut Candidate,
    sources: &Sources<'_>,
    inputs: &'a [Input],
) -> Option<&'a Input> {
    let mut chosen = None;
    for input in inputs {
        if let Some(candidate) = sources.candidate_without_replay(input)
            && candidate.should_replace(best, input)
        {
            *best = candidate;
            chosen = Some(input);
        }
    }
    chosen
}

fn gather_evidence<'a>(
    files: &'a DirectoryFiles,
    wal: &Wal<'a>,
    inputs: &'a [Input],
) -> AuditEvidence<'a> {
    let received: Vec<_> = files
        .received
        .iter()
        .map(|received| received.database.snapshot.map())
        .collect();
    let others: Vec<_> = inputs
        .iter()
        .map(|input| to_other_state(input, wal))
        .collect();
    AuditEvidence::read(&files.map, &received, wal, &others)
}

/// Describes `input` for the audit.
fn to_other_state<'a>(input: &'a Input, wal: &Wal<'_>) -> OtherState<'a> {
    let applied_index = Cluster::read(&input.state).consistent_index.unwrap_or(0);
    let wal = wal.continuing(applied_index);
    let index = Index::latest(&input.state).ok();
    let continuity = index.map(|index| continuity::check(&input.state, &index, &wal));
    OtherState {
        database: &input.state,
        is_true: input.is_true_state(),
        has_other_members: !input.has_member(wal.metadata.member),
        is_continued: continuity == Some(Ok(Continuity::SharesWrites))
            && !wal.has_lost_after(applied_index),
    }
}

/// Returns the logs of the inputs that are other members of the cluster of `wal`. If `wal` has lost
/// its cluster ID, any cluster matches.
fn peer_logs<'a>(inputs: &'a [Input], wal: &Wal<'_>) -> Vec<&'a RaftLog> {
    inputs
        .iter()
        .filter_map(|input| input.member.as_ref())
        .map(|member| &member.log)
        .filter(|log| log.metadata.member != wal.metadata.member)
        .filter(|log| wal.metadata.cluster == 0 || log.metadata.cluster == wal.metadata.cluster)
        .collect()
}

/// Returns the member ID of `wal`. If that is lost, returns the only voter that is none of the
/// `peers`, or else 0.
fn infer_member_id(wal: &Wal<'_>, voters: &[u64], peers: &[&RaftLog]) -> u64 {
    if wal.metadata.member != 0 || peers.is_empty() {
        return wal.metadata.member;
    }
    let is_peer = |id: u64| peers.iter().any(|peer| peer.metadata.member == id);
    let remaining: Vec<_> = voters.iter().copied().filter(|&id| !is_peer(id)).collect();
    match remaining[..] {
        [id] => id,
        _ => 0,
    }
}

/// Returns the reasons not to write the state of `plan`, the gravest first.
fn collect_refusals(plan: &Plan, files: &DirectoryFiles, diagnosis: &Diagnosis) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    if let Some(discarded) = &diagnosis.discarded
        && !matches!(plan.source, StateSource::Input(_))
    {
        refusals.push(Refusal::DiscardedEntries(discarded.clone()));
    }
    if plan.report.has_lost_auth || plan.audit.lacks_users {
        refusals.push(Refusal::LostUsers);
    }
    if plan.report.lacks_database {
        refusals.push(Refusal::LostDatabase);
    }
    if plan.audit.drops_most_of_tree || plan.dropped_keys() > plan.keys {
        refusals.push(Refusal::MostKeysDropped);
    }
    if plan.other_members > 0 {
        refusals.push(Refusal::OtherMembers);
    }
    if files.wal.is_none() {
        refusals.push(Refusal::NoWalDirectory);
    }
    if !has_member_name(plan) {
        refusals.push(Refusal::NoMemberName);
    }
    if plan.v2_keys > 0 {
        refusals.push(Refusal::V2Keys);
    }
    refusals
}

/// Returns true if the directory's member has a name, or if exactly one member has one.
fn has_member_name(plan: &Plan) -> bool {
    let mut named_members = plan.members.iter().filter(|member| !member.name.is_empty());
    named_members.clone().count() == 1 || named_members.any(|member| member.id == plan.member_id)
}

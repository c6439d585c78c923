//! Rebuilds etcd's state from the pages of a damaged database and from the WAL.
//!
//! The pages that a power cut destroys were written last. Their records are new, and so in the WAL;
//! or a compaction has just moved them, and the old copy is usually still on a free page.
//!
//! Each stage adds one kind of knowledge:
//!
//! 1. **Records.** After `scan`, the best copy of every record on any page is known, with the
//!    *gaps*: the revisions of which the newest B+tree may lack records. etcd never changes a
//!    record, so an intact one was the state of its key at its revision. Outside the gaps, the
//!    absence of a record is evidence too.
//! 2. **Steps.** After `steps`, the requests are known in their order, but neither their outcomes
//!    nor their revisions. Some of them are pinned to the revisions of records.
//! 3. **Possible states.** After `join`, each key has a set of states that includes the true one,
//!    and a guess among them. The revision has bounds that include the true one.
//! 4. **Doubts.** After `account`, the report names everything that was guessed.
//!
//! A state is *exact* if the report has no doubt. That is a proof, given the premises that `join`
//! lists: the true state is among the possible ones, and only one is left. It covers values,
//! leases, revisions and versions. `audit` then tries to refute the state independently.
//!
//! | module | content |
//! | --- | --- |
//! | `ranges` | sets of revisions |
//! | `leaf`, `root` | one leaf of bucket `key`; one root bucket |
//! | `tree` | the B+tree of bucket `key`, with substitutes for lost branch pages |
//! | [`inspect`] | whether a B+tree is undamaged and has the writes of the WAL |
//! | `scan`, `records` | the records of all pages, used or free |
//! | `recreated` | whether etcd has replaced a lost database with a new one |
//! | `state` | the choice of the root, the buckets other than `key`, and the new content |
//! | `base` | the records of a snapshot, as substitutes for lost ones |
//! | `steps` | the WAL's requests, and the revisions that records pin them to |
//! | `joined_keys` | the possible states of each key |
//! | `join`, `leases` | the requests, executed on the records; the proof |
//! | `account` | the live keys, and whether the proof is complete |
//! | `holes`, `passes` | the first lost revision, and the state before it |
//! | [`salvage`] | the records of a database without a WAL, with their history |
//! | [`report`] | the origin of the keys, and everything that is not proved |

mod account;
mod base;
mod holes;
pub mod inspect;
mod join;
mod joined_keys;
mod leaf;
mod leases;
mod passes;
mod ranges;
mod records;
mod recreated;
pub mod report;
mod root;
pub mod salvage;
mod scan;
mod state;
mod steps;
mod tree;

pub use passes::{JoinOptions, Rebuilt};
pub use state::{LOST_AND_FOUND, Rebuilder, RebuiltContent};

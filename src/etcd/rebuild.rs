//! Rebuilds etcd's state from the pages of a damaged database and from the WAL.
//!
//! The pages that a power cut destroys were written last. Their records are new, and so in the WAL;
//! or a compaction has just moved them, and the old copy is usually still on a free page.
//!
//! | module | content |
//! | --- | --- |
//! | `ranges` | sets of revisions |
//! | `leaf`, `root`, `tree` | one leaf, one root bucket, and the B+tree of bucket `key` |
//! | [`inspect`] | whether a B+tree is undamaged and has the writes of the WAL |
//! | `scan`, `records` | the records of all pages, used or free |
//! | `graft`, `base` | substitutes for lost branch pages, and for lost records |
//! | `steps`, `anchors` | the WAL's requests, and the revisions that records pin them to |
//! | `joined_key`, `joined_keys` | the possible states of each key |
//! | `join`, `leases` | the requests, executed on the records; the proof |
//! | `account` | the live keys, and whether the proof is complete |
//! | `holes`, `passes` | the first lost revision, and the state before it |
//! | [`salvage`] | the records of a database without a WAL, with their history |
//! | [`report`], `unproved` | the origin of the keys, and everything that is not proved |

mod account;
mod anchors;
mod base;
mod graft;
mod holes;
pub mod inspect;
mod join;
mod joined_key;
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
mod unproved;

pub use passes::{JoinOptions, Rebuilt};
pub use state::{Content, LOST_AND_FOUND, Rebuilder};

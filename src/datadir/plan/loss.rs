//! The clauses with which the first line of a repair says what is missing. docs/etcd/repair.md has a row
//! for each.

use crate::host::text::plural::{count, subject};

/// A statement on the losses of a recovered state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LossClause {
    /// The state has every acknowledged write.
    Nothing,
    /// The state has every write of these directories, which may be one side of several.
    NothingOfSide(String),
    /// Other members may be ahead.
    NothingOfMember,
    /// No loss was found, and none is ruled out.
    NotProved,
    /// Only the WAL is left, which lacks this many revisions.
    Database(u64),
    Gap,
    Keys(u64),
    V2Keys(u64),
    /// `etcd --force-new-cluster` has dropped this many writes.
    DroppedWrites(u64),
    LaterWrites(u64),
    WalEnd,
    AnyLaterWrite,
    SkippedRequests(u64),
    /// etcd has run on the result of an earlier repair or restore.
    SinceEarlierRepair,
    OutdatedKeys(u64),
    DoubtfulKeys(u64),
    MissingRevisions {
        revisions: u64,
        is_bound: bool,
    },
}

impl LossClause {
    /// Returns the clause.
    pub fn describe(&self) -> String {
        match *self {
            LossClause::Nothing => "nothing is lost".to_owned(),
            LossClause::NothingOfSide(ref paths) => format!("all writes of {paths} are kept"),
            LossClause::NothingOfMember => "no write of this member is lost".to_owned(),
            LossClause::NotProved => "no known loss (not proved)".to_owned(),
            LossClause::Database(0) => {
                "the database is gone, so keys older than the WAL are lost".to_owned()
            }
            LossClause::Database(n) => format!(
                "the database is gone, so keys last written in {} are lost",
                count(n, "earlier revision")
            ),
            LossClause::Gap => "keys last written in a gap are lost or outdated".to_owned(),
            LossClause::Keys(n) => format!("{} lost", subject(n, "key")),
            LossClause::V2Keys(n) => format!("{} lost", subject(n, "v2 key")),
            LossClause::DroppedWrites(n) => {
                format!("{} lost, which etcd --force-new-cluster has dropped", subject(n, "write"))
            }
            LossClause::LaterWrites(n) => format!("at least {} lost", subject(n, "later write")),
            LossClause::WalEnd => "the end of the WAL is lost".to_owned(),
            LossClause::AnyLaterWrite => "any later write is lost".to_owned(),
            LossClause::SkippedRequests(n) => format!("{} left out", subject(n, "later request")),
            LossClause::SinceEarlierRepair => {
                "the writes since an earlier repair or restore are left out".to_owned()
            }
            LossClause::OutdatedKeys(n) => format!("{} outdated", subject(n, "key")),
            LossClause::DoubtfulKeys(n) => format!("{} doubtful", subject(n, "key")),
            LossClause::MissingRevisions { revisions, is_bound } => {
                let bound = if is_bound { " at most" } else { "" };
                format!("{} missing{bound}", subject(revisions, "revision"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LossClause::{self, *};

    /// Returns the next clause. The match makes the compiler demand a place for a new one.
    fn successor(clause: &LossClause) -> Option<LossClause> {
        Some(match clause {
            Nothing => NothingOfSide("DIR".to_owned()),
            NothingOfSide(_) => NothingOfMember,
            NothingOfMember => NotProved,
            NotProved => Database(7),
            Database(_) => Gap,
            Gap => Keys(7),
            Keys(_) => V2Keys(7),
            V2Keys(_) => DroppedWrites(7),
            DroppedWrites(_) => LaterWrites(7),
            LaterWrites(_) => WalEnd,
            WalEnd => AnyLaterWrite,
            AnyLaterWrite => SkippedRequests(7),
            SkippedRequests(_) => SinceEarlierRepair,
            SinceEarlierRepair => OutdatedKeys(7),
            OutdatedKeys(_) => DoubtfulKeys(7),
            DoubtfulKeys(_) => MissingRevisions { revisions: 7, is_bound: false },
            MissingRevisions { .. } => return None,
        })
    }

    #[test]
    fn the_manual_has_a_row_for_each_clause() {
        let page = include_str!("../../../docs/etcd/repair.md");
        let table = page.lines().skip_while(|line| !line.starts_with("| the first line says"));
        let cells = table.map_while(|row| row.split('|').nth(1));
        let phrases: Vec<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
        for clause in std::iter::successors(Some(Nothing), successor) {
            let text = clause.describe().replace('7', "N");
            assert!(phrases.iter().any(|phrase| text.starts_with(phrase)), "{text}");
        }
    }
}

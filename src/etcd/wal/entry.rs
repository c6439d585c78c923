//! The data of the log's records.

use crate::codec::protobuf::{Fields, WireError};

/// Who wrote a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Metadata {
    /// Number of the member.
    pub member: u64,
    /// Number of the cluster.
    pub cluster: u64,
}

/// What a member knows of the election and of the log's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HardState {
    /// The term that the member is in.
    pub term: u64,
    /// Whom it votes for in that term.
    pub vote: u64,
    /// The last entry that it knows to be on most members.
    pub commit: u64,
}

/// An entry of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RaftEntry<'a> {
    /// Its number, without gaps.
    pub index: u64,
    /// The term that it was written in.
    pub term: u64,
    /// What it holds.
    pub content: EntryData<'a>,
}

/// What an entry holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryData<'a> {
    /// A request of a client; empty after an election.
    Request(&'a [u8]),
    /// A change of the members.
    ConfChange(&'a [u8]),
}

impl Metadata {
    pub(super) fn read(data: &[u8]) -> Result<Metadata, WireError> {
        let [member, cluster] = numbers(data)?;
        Ok(Metadata { member, cluster })
    }
}

impl HardState {
    pub(super) fn read(data: &[u8]) -> Result<HardState, WireError> {
        let [term, vote, commit] = numbers(data)?;
        Ok(HardState { term, vote, commit })
    }
}

impl<'a> RaftEntry<'a> {
    pub(super) fn read(data: &'a [u8]) -> Result<RaftEntry<'a>, WireError> {
        let (mut kind, mut term, mut index, mut content) = (0, 0, 0, &[][..]);
        for field in Fields::new(data) {
            let field = field?;
            match field.number {
                1 => kind = field.number()?,
                2 => term = field.number()?,
                3 => index = field.number()?,
                4 => content = field.bytes()?,
                _ => {}
            }
        }
        Ok(RaftEntry {
            index,
            term,
            content: match kind {
                0 => EntryData::Request(content),
                _ => EntryData::ConfChange(content),
            },
        })
    }

    /// Reads a snapshot record: the index and term of the last entry that the snapshot covers.
    pub(super) fn read_snapshot(data: &[u8]) -> Result<[u64; 2], WireError> {
        numbers(data)
    }
}

/// The first fields of a message of numbers.
fn numbers<const N: usize>(data: &[u8]) -> Result<[u64; N], WireError> {
    let mut numbers = [0; N];
    for field in Fields::new(data) {
        let field = field?;
        let place = field.number as usize - 1; // no field has the number 0
        if let Some(number) = numbers.get_mut(place) {
            *number = field.number()?;
        }
    }
    Ok(numbers)
}

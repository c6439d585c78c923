//! Keeps what saved objects of a tree of keys mean.
//!
//! To read an object from its text takes a fraction of a millisecond, and one unmount asks for the
//! same object several times: to review it, to list it, to write it. What a text means depends on
//! the text and on the value that it replaces, and on nothing else. So an answer is kept under a
//! hash of both. It can be forgotten, but it cannot become wrong, whatever is edited meanwhile.

use crate::keyspace::objects::Saved;
use crate::keyspace::tree::Original;
use crate::programs;
use crate::sync::Mutex;
use crate::view::remark::Remark;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::sync::Arc;

/// Most bytes that are kept.
const MOST: usize = 32 << 20;
/// Bytes that an answer takes beside its value.
const ENTRY: usize = 128;

/// What edited objects mean, of those that were asked for last.
#[derive(Default)]
pub struct ObjectCache {
    answers: Mutex<Answers>,
    reviewed: Last<Remarks>,
    originals: Last<Originals>,
}

/// What was found out last, and the versions of what was staged and what was committed by then.
struct Last<T>(Mutex<Option<([u64; 2], Arc<T>)>>);

impl<T> Default for Last<T> {
    fn default() -> Last<T> {
        Last(Mutex::default())
    }
}

impl<T> Last<T> {
    /// What `find` returns for the edits between these [versions](crate::overlay::Staged::version).
    fn get(&self, versions: [u64; 2], find: impl FnOnce() -> T) -> Arc<T> {
        let known = self.0.lock().clone();
        if let Some((_, found)) = known.filter(|(known, _)| *known == versions) {
            return found;
        }
        let found = Arc::new(find());
        *self.0.lock() = Some((versions, Arc::clone(&found)));
        found
    }
}

/// What is to be said of changes that are right one by one, by their keys.
pub type Remarks = HashMap<Vec<u8>, Vec<Remark>>;

/// What new keys are copies of, by these keys.
pub type Originals = HashMap<Vec<u8>, Original>;

#[derive(Default)]
struct Answers {
    by_question: HashMap<[u8; 32], Saved>,
    bytes: usize,
    /// The [version](crate::overlay::Staged::version) of what was staged when the first one came.
    version: u64,
}

impl ObjectCache {
    /// To be called before the edits of this [version](crate::overlay::Staged::version) are gone
    /// through. Makes room if there is none and something was edited since the first answer came.
    /// As long as nothing is edited, the same questions come again in the same order: then the
    /// first answers are worth more than the latest.
    pub(in crate::overlay) fn begin(&self, version: u64) {
        let answers = &mut *self.answers.lock();
        if answers.bytes >= MOST && answers.version < version {
            *answers = Answers::default();
        }
        if answers.bytes == 0 {
            answers.version = version;
        }
    }

    /// Forgets all answers.
    pub fn clear(&self) {
        *self.answers.lock() = Answers::default();
        *self.reviewed.0.lock() = None;
        *self.originals.0.lock() = None;
    }

    /// What `review` returns for the edits between these
    /// [versions](crate::overlay::Staged::version) of what is staged and what is committed.
    pub(in crate::overlay) fn review(
        &self,
        versions: [u64; 2],
        review: impl FnOnce() -> Remarks,
    ) -> Arc<Remarks> {
        self.reviewed.get(versions, review)
    }

    /// What `find` returns for the edits between these versions, as [`review`](Self::review).
    pub(in crate::overlay) fn originals(
        &self,
        versions: [u64; 2],
        find: impl FnOnce() -> Originals,
    ) -> Arc<Originals> {
        self.originals.get(versions, find)
    }

    /// What [`programs::save`] returns.
    pub(in crate::overlay) fn save(&self, content: &[u8], stored: Option<&[u8]>) -> Option<Saved> {
        let question = question(content, stored);
        if let Some(known) = self.answers.lock().by_question.get(&question) {
            return Some(known.clone());
        }
        let saved = programs::save(content, stored)?;
        self.answers.lock().put(question, &saved);
        Some(saved)
    }
}

impl Answers {
    fn put(&mut self, question: [u8; 32], saved: &Saved) {
        let bytes = ENTRY
            + match saved {
                Saved::Changed(value) => value.len(),
                Saved::Same | Saved::AsWritten => 0,
            };
        let is_new = !self.by_question.contains_key(&question);
        if is_new && self.bytes.saturating_add(bytes) <= MOST {
            self.by_question.insert(question, saved.clone());
            self.bytes += bytes;
        } else if is_new {
            self.bytes = MOST; // full
        }
    }
}

/// A hash of all that an answer depends on.
fn question(content: &[u8], stored: Option<&[u8]>) -> [u8; 32] {
    // The length says where the value ends and the text begins. No value is as long as the one
    // that stands for none.
    let len = stored.map_or(u64::MAX, |stored| stored.len() as u64);
    Sha256::new()
        .chain_update(len.to_le_bytes())
        .chain_update(stored.unwrap_or_default())
        .chain_update(content)
        .finalize()
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_depends_on_the_text_and_on_the_value_before() {
        let one = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: one\n";
        let two = one.replace("one", "two");
        let Some(Saved::Changed(value)) = programs::save(one.as_bytes(), None) else {
            panic!("it is an object");
        };
        let saved = ObjectCache::default();
        let mut answers = Vec::new();
        for _ in 0..2 {
            for stored in [None, Some(&value[..]), Some(b"")] {
                for content in [one, &two, ""] {
                    let answer = saved.save(content.as_bytes(), stored);
                    assert_eq!(answer, programs::save(content.as_bytes(), stored));
                    answers.push(answer);
                }
            }
        }
        assert_eq!(answers[0], Some(Saved::Changed(value)));
        assert_eq!(answers[3], Some(Saved::Same));
        assert!(matches!(answers[4], Some(Saved::Changed(_))));
    }

    #[test]
    fn the_first_answers_are_kept_until_something_is_edited() {
        let saved = ObjectCache::default();
        let kept = || {
            let answers = saved.answers.lock();
            let mut kept: Vec<u8> = answers.by_question.keys().map(|key| key[0]).collect();
            kept.sort_unstable();
            kept
        };
        saved.begin(7);
        for number in 0..9 {
            let value = Saved::Changed(vec![0; MOST / 4]);
            saved.answers.lock().put([number; 32], &value);
        }
        assert_eq!(kept(), [0, 1, 2]);
        // What the last commit had left is gone through as well.
        for version in [0, 7] {
            saved.begin(version);
            assert_eq!(kept(), [0, 1, 2]);
        }
        saved.begin(8);
        assert!(kept().is_empty());
    }
}

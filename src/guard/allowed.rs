//! The paths of `--allow`, and the hint that names them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use crate::host::text::quote::Quotable;

/// The number of paths that a hint may have.
const MAX_ADVISED: usize = 10;

/// The paths at and below which unsafe edits are accepted. They are compared by whole names with the
/// paths that a refusal prints, so a misspelt path allows nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Allowed(&'static [String]);

impl Allowed {
    /// No path.
    pub const NONE: Allowed = Allowed(&[]);

    /// Checks the argument of one `--allow`, and returns it in the form that is compared.
    pub fn parse(path: &str) -> Result<String, &'static str> {
        let path = comparable(path);
        // An empty variable in a script must not allow everything.
        if path.is_empty() || path.contains(char::is_control) {
            return Err("give the path of a key or a bucket, as the refusal prints it");
        }
        Ok(path)
    }

    /// Returns the set of these [parsed](Self::parse) `paths`.
    pub fn new(paths: &[String]) -> Allowed {
        // Each distinct set is kept until the process ends, so that a consent can be copied like the
        // flags that it stands for. A process meets only the sets that the user types.
        static SETS: Mutex<BTreeSet<&'static [String]>> = Mutex::new(BTreeSet::new());
        let sorted = Vec::from_iter(BTreeSet::from_iter(paths.iter().cloned()));
        let mut sets = SETS.lock().unwrap_or_else(PoisonError::into_inner);
        let set = sets.get(&sorted[..]).copied().unwrap_or_else(|| sorted.leak());
        sets.insert(set);
        Allowed(set)
    }

    /// Returns the sorted paths. A space in them is written as `%20`.
    pub fn paths(self) -> &'static [String] {
        self.0
    }

    /// Returns the paths of both.
    pub fn union(self, other: Allowed) -> Allowed {
        Allowed::new(&[self.0, other.0].concat())
    }

    /// Returns true if the printed `path` is one of these, or below one.
    pub(super) fn covers(self, path: &str) -> bool {
        if self.0.is_empty() {
            return false;
        }
        let path = comparable(path);
        let mut ends = path.match_indices('/').map(|(slash, _)| slash).chain([path.len()]);
        ends.any(|end| self.0.binary_search_by(|allowed| allowed[..].cmp(&path[..end])).is_ok())
    }
}

/// Returns `path` without the slashes around it, and as one word. In a name, `%20` means a space.
fn comparable(path: &str) -> String {
    path.trim_matches('/').replace(' ', "%20")
}

/// Returns the options that allow the printed `paths`: these paths if they are few enough, or else the
/// deepest buckets that are. Returns `None` if even the top-level buckets are too many.
///
/// For example, 30 keys in `jobs/old` and the key `users/bob` give `--allow jobs/old --allow users/bob`.
pub(super) fn options_for(paths: &[&str]) -> Option<String> {
    let paths: Vec<_> = paths.iter().map(|path| path.trim_matches('/')).collect();
    let deepest = paths.iter().map(|path| path.split('/').count()).max()?;
    // A greater depth never gives fewer groups.
    let groups = (1..=deepest).map_while(|depth| group_at(&paths, depth)).last()?;
    let options = groups.into_iter().map(|path| {
        let separator = if path.starts_with('-') { '=' } else { ' ' };
        format!("--allow{separator}{}", path.maybe_quote())
    });
    Some(options.collect::<Vec<_>>().join(" "))
}

/// Groups `paths` by their first `depth` names, and returns the longest path that covers each group.
/// Returns `None` if there are too many groups for a hint.
fn group_at<'p>(paths: &[&'p str], depth: usize) -> Option<Vec<&'p str>> {
    let mut groups: BTreeMap<&str, &str> = BTreeMap::new();
    for &path in paths {
        let end = path.match_indices('/').nth(depth - 1).map_or(path.len(), |(slash, _)| slash);
        let common = groups.entry(&path[..end]).or_insert(path);
        *common = common_names(common, path);
        if groups.len() > MAX_ADVISED {
            return None;
        }
    }
    Some(groups.into_values().collect())
}

/// Returns the start of `first` that consists of the names with which `second` starts too.
fn common_names<'p>(first: &'p str, second: &str) -> &'p str {
    let common = first.split('/').zip(second.split('/')).take_while(|(a, b)| a == b);
    let len_with_slash: usize = common.map(|(name, _)| name.len() + 1).sum();
    &first[..len_with_slash.saturating_sub(1)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_covers_only_whole_names() {
        let allowed =
            Allowed::new(&["/meta/the banner", "jobs/"].map(|it| Allowed::parse(it).unwrap()));
        for path in ["meta/the banner", "meta/the%20banner", "jobs/", "jobs/a/b"] {
            assert!(allowed.covers(path), "{path}");
        }
        for path in ["meta/", "meta/the banner2", "meta/the", "jobs2/a", "old/jobs/a"] {
            assert!(!allowed.covers(path), "{path}");
        }
    }

    #[test]
    fn a_hint_has_the_deepest_paths_that_fit() {
        let options =
            |paths: Vec<String>| options_for(&Vec::from_iter(paths.iter().map(|it| &**it)));
        let numbered =
            |start: &str, count| Vec::from_iter((0..count).map(|n| format!("{start}{n}")));
        assert_eq!(options(numbered("a/", 2)).unwrap(), "--allow a/0 --allow a/1");
        let mixed = [numbered("jobs/old/", 30), numbered("-users/", 1)].concat();
        assert_eq!(options(mixed).unwrap(), "--allow=-users/0 --allow jobs/old");
        assert_eq!(options(numbered("bucket", 11)), None);
    }
}

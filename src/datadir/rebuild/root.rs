//! The root bucket of one transaction of etcd, read without a meta page, and its small buckets.

use std::collections::{BTreeMap, HashSet};

use crate::bolt::bucket::BucketRef;
use crate::bolt::page::Page;
use crate::bolt::raw::{Part, RawFile};
use crate::bolt::{Element, Snapshot};
use crate::etcd::buckets::{
    ALARM_BUCKET, AUTH_BUCKET, AUTH_BUCKETS, KEY_BUCKET, LEASE_BUCKET, MEMBERS_BUCKET, META_BUCKET,
    REMOVED_BUCKET, ROLES_BUCKET, USERS_BUCKET,
};
use crate::etcd::check;
use crate::etcd::meta::Cluster;
use crate::etcd::proto::{AuthRole, AuthUser};
use crate::etcd::wal::apply::auth::Auth;
use crate::etcd::wal::verdicts::AccessState;

/// The root bucket of etcd has a dozen entries, in one to four leaves. The limit also serves for
/// the buckets `meta` and `members`, which are as small.
const MAX_ROOT_LEAVES: usize = 8;

/// The keys and values of a bucket.
pub type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// The buckets other than `key`, by name.
#[derive(Debug, Clone, Default)]
pub struct SmallBuckets {
    pub by_name: BTreeMap<Vec<u8>, Entries>,
}

/// The small buckets of one root, as far as they are readable.
#[derive(Default)]
pub struct RootBuckets {
    /// The `consistent_index` of the root.
    pub applied: u64,
    pub intact: SmallBuckets,
    /// The names of the damaged buckets.
    pub lost: Vec<Vec<u8>>,
}

impl SmallBuckets {
    /// Reads the buckets of an undamaged database.
    pub fn read(state: &Snapshot) -> Option<SmallBuckets> {
        let root = state.root();
        let mut buckets = BTreeMap::new();
        for element in root.iter() {
            let element = element.ok()?;
            if element.is_bucket() && element.key != KEY_BUCKET {
                let mut entries = Entries::new();
                for entry in root.sub_bucket(&element).ok()?.iter() {
                    let entry = entry.ok().filter(|entry| !entry.is_bucket())?;
                    entries.insert(entry.key.to_vec(), entry.value.to_vec());
                }
                buckets.insert(element.key.to_vec(), entries);
            }
        }
        Some(SmallBuckets { by_name: buckets })
    }

    fn entries(&self, bucket: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> + use<'_> {
        self.by_name.get(bucket).into_iter().flatten().map(|(key, value)| (&key[..], &value[..]))
    }

    pub fn cluster(&self) -> Cluster {
        Cluster::from_entries(|bucket| self.entries(bucket))
    }

    pub fn access_state(&self) -> AccessState {
        let cluster = self.cluster();
        AccessState {
            applied: cluster.consistent_index.unwrap_or(0),
            auth: self.auth(),
            alarms: cluster.alarms,
        }
    }

    pub fn auth(&self) -> Auth {
        Auth::from_entries(|bucket| self.entries(bucket))
    }

    pub fn lease_ids(&self) -> HashSet<i64> {
        self.by_name
            .get(LEASE_BUCKET)
            .into_iter()
            .flat_map(Entries::keys)
            .filter_map(|key| key.as_slice().try_into().ok())
            .map(i64::from_be_bytes)
            .collect()
    }
}

/// A root bucket that has etcd's buckets `key` and `meta`.
#[derive(Debug, Clone)]
pub struct EtcdRoot<'a> {
    buckets: Vec<Element<'a>>,
    /// The `consistent_index`.
    pub applied: u64,
    /// The revision of the last compaction, or 0.
    pub compacted: i64,
    /// The last compaction has finished.
    pub is_compaction_finished: bool,
    /// Bucket `key`.
    pub records: Element<'a>,
}

impl<'a> EtcdRoot<'a> {
    /// Reads the root bucket at page `pgid`. Returns `None` if it is damaged or not etcd's.
    pub fn read(file: &RawFile<'a>, pgid: u64) -> Option<EtcdRoot<'a>> {
        let mut buckets = Vec::new();
        for (number, part) in file.walk(pgid).enumerate() {
            if number >= MAX_ROOT_LEAVES || !append_elements(&part, &mut buckets) {
                return None;
            }
        }
        let find_bucket = |name| buckets.iter().find(|b| b.key == name && b.is_bucket());
        let records = *find_bucket(KEY_BUCKET)?;
        let meta = read_bucket(file, find_bucket(META_BUCKET)?, MAX_ROOT_LEAVES)?;
        let cluster = Cluster::from_entries(|bucket| {
            let elements: &[_] = if bucket == META_BUCKET { &meta } else { &[] };
            elements.iter().map(|element| (element.key, element.value))
        });
        let compaction = cluster.compaction;
        Some(EtcdRoot {
            applied: cluster.consistent_index.unwrap_or(0),
            compacted: compaction.compact_revision().unwrap_or(0),
            is_compaction_finished: compaction.finished >= compaction.scheduled,
            records,
            buckets,
        })
    }

    /// Returns true if `page` can be the top of a root bucket of etcd.
    pub fn is_candidate(page: &Page<'_>) -> bool {
        // One leaf of a larger root bucket can have `key` and `meta` too, and lack the others.
        page.key(0).is_ok_and(|first| first == ALARM_BUCKET || first == AUTH_BUCKET)
    }

    /// Returns true if bucket `members` is readable and lacks the member `id`.
    pub fn lacks_member(&self, file: &RawFile<'a>, id: u64) -> bool {
        let bucket = self.buckets.iter().find(|bucket| bucket.key == MEMBERS_BUCKET);
        let members = bucket.and_then(|bucket| read_bucket(file, bucket, MAX_ROOT_LEAVES));
        let id = format!("{id:x}");
        members.is_some_and(|members| members.iter().all(|member| member.key != id.as_bytes()))
    }

    /// Reads the members, the alarms and the raft position. A damaged bucket counts as empty.
    pub fn membership(&self, file: &RawFile<'a>) -> Cluster {
        Cluster::from_entries(|name| {
            let is_needed =
                [MEMBERS_BUCKET, REMOVED_BUCKET, ALARM_BUCKET, META_BUCKET].contains(&name);
            let bucket = self.buckets.iter().find(|bucket| is_needed && bucket.key == name);
            let elements = bucket.and_then(|bucket| read_bucket(file, bucket, MAX_ROOT_LEAVES));
            elements.into_iter().flatten().map(|element| (element.key, element.value))
        })
    }

    /// Returns true if users or roles lie on pages of their own, which can be stale.
    pub fn has_auth_pages(&self) -> bool {
        self.buckets
            .iter()
            .filter(|e| AUTH_BUCKETS.contains(&e.key))
            .any(|bucket| BucketRef::read(bucket, 0).is_ok_and(|bucket| !bucket.is_inline()))
    }

    /// Reads the buckets other than `key`.
    pub fn small_buckets(&self, file: &RawFile<'a>) -> RootBuckets {
        let mut result = RootBuckets { applied: self.applied, ..RootBuckets::default() };
        // Buckets that share pages would take more memory and time than the file. Once the budget
        // is exceeded, all further buckets count as lost.
        let mut budget = Some(file.pages() as usize * file.page_size());
        let buckets = self.buckets.iter().filter(|bucket| bucket.is_bucket());
        for bucket in buckets.filter(|bucket| bucket.key != KEY_BUCKET) {
            let name = bucket.key.to_vec();
            if let Some(bytes_left) = budget
                && let Some(elements) = read_bucket(file, bucket, usize::MAX)
            {
                let size = elements.iter().map(|e| e.key.len() + e.value.len()).sum();
                budget = bytes_left.checked_sub(size);
                if budget.is_some() {
                    let entries = elements.iter().map(|e| (e.key.to_vec(), e.value.to_vec()));
                    result.intact.by_name.insert(name, entries.collect());
                    continue;
                }
            }
            result.lost.push(name);
        }
        result
    }
}

/// Appends the elements of `part`. Returns false if it is damaged.
fn append_elements<'a>(part: &Part<'a>, elements: &mut Vec<Element<'a>>) -> bool {
    let Some(leaf) = part.leaf.filter(|leaf| leaf.verify_order().is_ok()) else {
        return false;
    };
    let mut size = 0;
    for index in 0..leaf.count() {
        let Ok(element) = leaf.leaf(index) else {
            return false;
        };
        // Elements that overlap would take more memory than their page.
        size += element.key.len() + element.value.len();
        if size > leaf.bytes().len() {
            return false;
        }
        elements.push(element);
    }
    true
}

/// Reads a bucket of at most `max_leaves` leaves. Returns `None` if it is damaged, or if its root
/// page is a stale page of another bucket.
fn read_bucket<'a>(
    file: &RawFile<'a>,
    bucket: &Element<'a>,
    max_leaves: usize,
) -> Option<Vec<Element<'a>>> {
    let mut elements = Vec::new();
    for (number, part) in file.walk_bucket(bucket).enumerate() {
        if number >= max_leaves || !append_elements(&part, &mut elements) {
            return None;
        }
    }
    let is_whole = elements.iter().all(|element| belongs_to_bucket(bucket.key, element));
    elements.retain(|element| !element.is_bucket());
    is_whole.then_some(elements)
}

/// Returns false if etcd cannot have written `element` to this bucket.
fn belongs_to_bucket(bucket: &[u8], element: &Element<'_>) -> bool {
    match bucket {
        USERS_BUCKET => AuthUser::from_bytes_lossy(element.value).name == element.key,
        ROLES_BUCKET => AuthRole::from_bytes_lossy(element.value).name == element.key,
        LEASE_BUCKET => element.key.len() == 8 && check::startup_problem(bucket, element).is_none(),
        // Errors in the other buckets are left to `check`: an edit repairs them.
        _ => true,
    }
}

//! Finds the requests that etcd has refused for a missing permission or an alarm, in a WAL that
//! cannot be replayed. etcd writes a request to the WAL before it checks either.
//!
//! The entries are judged in *spans*, which end with a change of the auth store or at a gap. So one
//! auth store holds for a whole span. Each change raises the store's revision, and each request of
//! a user carries that revision: it identifies the store, also after a gap.

use std::collections::HashMap;

use super::alarms::Alarms;
use super::apply::auth::{Auth, Caller, ROOT, Reads, RequiredAccess, Scope, required_access};
use super::buckets::Buckets;
use super::entry::EntryData;
use super::read::Wal;
use super::request::{AuthChange, KeyRange, Operation, Request};
use crate::etcd::meta::Alarm;
use crate::etcd::mvcc::record::KeyValue;

/// The result of etcd's checks before it executes a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestVerdict {
    Admitted,
    Refused,
    /// The permissions of that time are unknown. The guess follows the last known ones.
    Unknown {
        is_likely: bool,
    },
}

impl RequestVerdict {
    /// Returns true if the request was admitted, or probably was.
    pub fn guess(self) -> bool {
        match self {
            RequestVerdict::Admitted => true,
            RequestVerdict::Refused => false,
            RequestVerdict::Unknown { is_likely } => is_likely,
        }
    }
}

/// The auth store and the alarms of a database.
pub struct AccessState {
    /// The `consistent_index`.
    pub applied: u64,
    pub auth: Auth,
    pub alarms: Vec<Alarm>,
}

/// The verdicts on the requests of a WAL, by raft index, other than [`RequestVerdict::Admitted`].
#[derive(Default)]
pub struct RequestVerdicts(HashMap<u64, RequestVerdict>);

impl RequestVerdicts {
    /// Judges all requests of `wal`. `states` are in raft order, and `records` show which keys were
    /// attached to leases.
    pub fn find<'a>(
        wal: &Wal<'a>,
        states: &[AccessState],
        records: impl Iterator<Item = KeyValue<'a>>,
    ) -> RequestVerdicts {
        let mut judge = Judge::default();
        for kv in records {
            judge.attach(kv.lease, kv.key);
        }
        if let Some(state) = states.first() {
            judge.adopt(state);
        }
        let mut verdicts = HashMap::new();
        for run in wal.runs() {
            let entries = (run.first..=run.last).filter_map(|index| wal.entry(index));
            let requests: Vec<_> = entries
                .filter_map(|entry| match entry.content {
                    EntryData::Request(data) => Some(WalRequest {
                        index: entry.index,
                        data,
                        request: Request::read(data).ok()?,
                    }),
                    EntryData::ConfChange(_) => None,
                })
                .collect();
            let is_in_run = |state: &&AccessState| {
                (run.first.saturating_sub(1)..=run.last).contains(&state.applied)
            };
            let mut alarms = first_alarms(&requests, states.iter().find(is_in_run));
            let mut before_span = run.first.saturating_sub(1);
            judge.is_current = false;
            for span in requests.split_inclusive(|sent| sent.auth_change().is_some()) {
                judge.begin_span(span, before_span, states);
                for sent in span {
                    if let Request::Alarm { on, member, kind } = sent.request {
                        alarms.set(on, member, kind, &mut Buckets::default());
                    }
                    let verdict = if alarms.refuses(&sent.request) {
                        RequestVerdict::Refused
                    } else {
                        judge.check(sent)
                    };
                    if verdict.guess() {
                        judge.apply(sent);
                    }
                    if verdict != RequestVerdict::Admitted {
                        verdicts.insert(sent.index, verdict);
                    }
                    before_span = sent.index;
                }
            }
        }
        RequestVerdicts(verdicts)
    }

    /// Returns the verdict on the entry `index`.
    pub fn of(&self, index: u64) -> RequestVerdict {
        self.0.get(&index).copied().unwrap_or(RequestVerdict::Admitted)
    }
}

struct WalRequest<'a> {
    index: u64,
    data: &'a [u8],
    request: Request<'a>,
}

impl<'a> WalRequest<'a> {
    fn auth_change(&self) -> Option<AuthChange<'a>> {
        match self.request {
            Request::Auth(change) => Some(change),
            _ => None,
        }
    }
}

/// Returns the alarms before `requests`. An alarm was active if the first request on it disarms it,
/// or if there is no such request and `state`, which is from their time, has the alarm.
fn first_alarms(requests: &[WalRequest<'_>], state: Option<&AccessState>) -> Alarms {
    let mut alarms = Alarms::new(state.map_or(&[], |state| &state.alarms));
    for sent in requests.iter().rev() {
        if let Request::Alarm { on, member, kind } = sent.request {
            alarms.set(!on, member, kind, &mut Buckets::default());
        }
    }
    alarms
}

/// The permissions during a span.
#[derive(Default)]
struct Judge<'a> {
    /// The last known auth store.
    auth: Auth,
    /// `auth` has the changes up to this raft index.
    applied: u64,
    /// `auth` is the store of the span.
    is_current: bool,
    /// A request of the span comes from a user.
    has_user: bool,
    /// The store of the span is unknown, but authentication was disabled.
    is_open: bool,
    /// The keys that were ever attached to each lease.
    attached: HashMap<i64, Vec<&'a [u8]>>,
    /// For a lease and a user, how many of those keys, from the first on, the user may write.
    writable: HashMap<(i64, &'a [u8]), usize>,
}

impl<'a> Judge<'a> {
    fn adopt(&mut self, state: &AccessState) {
        self.auth = state.auth.clone();
        self.applied = state.applied;
    }

    fn attach(&mut self, lease: i64, key: &'a [u8]) {
        if lease != 0 {
            self.attached.entry(lease).or_default().push(key);
        }
    }

    /// Chooses the auth store for `span`, which follows the entry `before`.
    fn begin_span(&mut self, span: &[WalRequest<'a>], before: u64, states: &[AccessState]) {
        let Some(last) = span.last() else {
            return;
        };
        let callers = span.iter().map(|sent| Caller::read(sent.data));
        let users = callers.filter(Caller::suggests_auth);
        let revision = users.map(|caller| caller.auth_revision).max();
        let change = last.auth_change();
        self.has_user = revision.is_some();
        self.writable.clear();

        let is_before_end = |state: &&AccessState| state.applied < last.index || change.is_none();
        let earlier =
            states.iter().rfind(|state| state.applied <= last.index && is_before_end(state));
        if let Some(state) = earlier.filter(|state| state.applied >= before.max(self.applied)) {
            self.adopt(state);
            self.is_current = true;
        }
        if let Some(revision) = revision {
            // Enabling does not raise the revision, so the revision identifies only an enabled store.
            let is_same = |auth: &Auth| auth.revision() == revision;
            self.is_current = is_same(&self.auth) && (self.is_current || self.auth.is_enabled);
            let same = states.iter().find(|state| is_same(&state.auth) && state.auth.is_enabled);
            if let Some(state) = same.filter(|_| !self.is_current) {
                self.adopt(state);
                self.is_current = true;
            }
        }
        // Only root can change an enabled store.
        self.is_open =
            !self.is_current && !self.has_user && (change.is_some() || !self.auth.is_enabled);
    }

    fn check(&mut self, sent: &WalRequest<'a>) -> RequestVerdict {
        let is_disabled = self.is_current && !self.auth.is_enabled;
        if is_disabled
            || self.is_open
            || matches!(sent.request, Request::Nothing | Request::V2 { .. })
        {
            return RequestVerdict::Admitted;
        }
        let mut caller = Caller::read(sent.data);
        if !self.is_current {
            caller.auth_revision = u64::MAX;
        }
        let needs = |whole_transaction, reads| {
            let scope = Scope { whole_transaction, reads };
            required_access(sent.data, scope).unwrap_or_default()
        };
        // User root cannot lose its role while authentication is enabled.
        let is_root = !self.is_current && caller.user == ROOT;
        let most = needs(true, Reads::Checked);
        if is_root || most.is_empty() {
            return RequestVerdict::Admitted;
        }
        let is_permitted = most.into_iter().all(|access| self.permits(&caller, access));
        if !self.is_current {
            // Without any user, authentication has probably been disabled.
            let is_new_user = !caller.user.is_empty() && !self.auth.has_user(caller.user);
            let is_likely = is_permitted || is_new_user || !self.has_user;
            return RequestVerdict::Unknown { is_likely };
        }
        // Some releases check less, and the keys of a lease are known only roughly.
        let is_denied = |access| {
            !matches!(access, RequiredAccess::LeaseKeys(_)) && !self.auth.permits(&caller, access)
        };
        if is_permitted {
            RequestVerdict::Admitted
        } else if needs(false, Reads::Dropped).into_iter().any(is_denied) {
            RequestVerdict::Refused
        } else {
            RequestVerdict::Unknown { is_likely: false }
        }
    }

    fn permits(&mut self, caller: &Caller<'a>, access: RequiredAccess<'_>) -> bool {
        let RequiredAccess::LeaseKeys(lease) = access else {
            return self.auth.permits(caller, access);
        };
        let keys = self.attached.get(&lease).map_or(&[][..], Vec::as_slice);
        let writable = self.writable.entry((lease, caller.user)).or_default();
        let may_write =
            |key: &&&[u8]| self.auth.permits(caller, RequiredAccess::Write(KeyRange::one(key)));
        let unchecked = keys.get(*writable..).unwrap_or_default();
        *writable += unchecked.iter().take_while(may_write).count();
        *writable == keys.len()
    }

    /// Accounts for an admitted request.
    fn apply(&mut self, sent: &WalRequest<'a>) {
        match &sent.request {
            Request::Auth(change) if sent.index > self.applied => {
                let id = Caller::read(sent.data).request_id;
                self.auth.change(*change, id, &mut Buckets::default());
                self.applied = sent.index;
            }
            Request::Auth(_) => self.is_current = false,
            Request::Put(put) => self.attach(put.lease, put.key),
            Request::Transaction(txn) => txn.visit(&mut |operation| {
                if let Operation::Put(put) = operation {
                    self.attach(put.lease, put.key);
                }
            }),
            _ => {}
        }
    }
}

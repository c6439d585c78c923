//! The active alarms during a WAL replay, and the requests that they make etcd refuse.

use std::collections::BTreeSet;

use super::buckets::Buckets;
use super::request::{Operation, Request};
use crate::etcd::buckets::ALARM_BUCKET;
use crate::etcd::meta::{Alarm, AlarmKind};
use crate::etcd::proto::AlarmMember;

/// The active alarms, as member ID and alarm type.
pub(in crate::etcd) struct Alarms {
    active: BTreeSet<(u64, u64)>,
}

impl Alarms {
    pub fn new(alarms: &[Alarm]) -> Alarms {
        let active = alarms.iter().map(|alarm| (alarm.member, alarm.kind.number()));
        Alarms { active: active.collect() }
    }

    /// Activates or disarms an alarm.
    pub fn set(&mut self, on: bool, member: u64, kind: u64, buckets: &mut Buckets) {
        let has_changed = if on {
            self.active.insert((member, kind))
        } else {
            self.active.remove(&(member, kind))
        };
        if has_changed {
            let key = AlarmMember { member, kind }.to_bytes();
            buckets.set(ALARM_BUCKET, &key, on.then(Vec::new));
        }
    }

    pub fn is_any_active(&self) -> bool {
        !self.active.is_empty()
    }

    fn is_active(&self, wanted: AlarmKind) -> bool {
        self.active.iter().any(|&(_, kind)| kind == wanted.number())
    }

    /// Returns true if NOSPACE is active and the request holds a put at any depth. Only some
    /// releases look into nested transactions.
    pub fn refuses_nested_put(&self, request: &Request<'_>) -> bool {
        let mut has_put = false;
        if let Request::Transaction(transaction) = request
            && self.is_active(AlarmKind::NoSpace)
        {
            transaction.visit(&mut |operation| has_put |= matches!(operation, Operation::Put(_)));
        }
        has_put
    }

    /// Returns true if every release of etcd refuses the request now. NOSPACE refuses lease grants
    /// and puts, whichever branch the comparisons choose; keys can still be deleted.
    pub fn refuses(&self, request: &Request<'_>) -> bool {
        let is_change = matches!(
            request,
            Request::Put(_)
                | Request::Delete(_)
                | Request::Transaction(_)
                | Request::Compact(_)
                | Request::Grant { .. }
                | Request::Revoke(_)
        );
        let needs_space = || match request {
            Request::Put(_) | Request::Grant { .. } => true,
            Request::Transaction(transaction) => transaction
                .success
                .iter()
                .chain(&transaction.failure)
                .any(|operation| matches!(operation, Operation::Put(_))),
            _ => false,
        };
        is_change
            && (self.is_active(AlarmKind::Corrupt)
                || self.is_active(AlarmKind::NoSpace) && needs_space())
    }
}

//! Compares the objections to a write with the consent of the user.

use std::borrow::Cow;

use super::consent::Consent;
use super::rules::{Level, Rule};
use crate::host::failure::Failure;

/// One finding of a check. The writer makes its message from `detail`.
#[derive(Debug, Clone)]
pub struct Objection<'a, T = Failure> {
    /// The rule that the write would break.
    pub rule: &'static Rule,
    /// The printed path of the edited key or bucket, if the objection concerns only that.
    pub path: Option<Cow<'a, str>>,
    /// The finding.
    pub detail: T,
}

impl<'a, T> Objection<'a, T> {
    /// Creates an objection that has no path.
    pub fn new(rule: &'static Rule, detail: T) -> Objection<'a, T> {
        Objection { rule, path: None, detail }
    }

    /// Returns the same objection with the detail that `convert` makes.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Objection<'a, U> {
        Objection { rule: self.rule, path: self.path, detail: convert(self.detail) }
    }

    /// Returns the path with which `--allow` overrides this objection, if any does.
    pub(super) fn path_to_allow(&self) -> Option<&str> {
        self.path.as_deref().filter(|_| self.rule.level == Level::Unsafe)
    }

    fn is_overridden_by(&self, consent: Consent) -> bool {
        consent.overrides(self.rule)
            || self.path_to_allow().is_some_and(|path| consent.allowed.covers(path))
    }
}

/// The possibility to ask the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Asking {
    /// A user at a terminal can answer.
    Possible,
    /// There is no terminal, or the time for a question has passed.
    Impossible,
}

impl Asking {
    /// Returns [`Asking::Possible`] if `is_possible`.
    pub fn when(is_possible: bool) -> Asking {
        if is_possible { Asking::Possible } else { Asking::Impossible }
    }
}

/// The outcome of [`decide`].
#[derive(Debug)]
pub enum Decision<'a, T> {
    /// The write goes ahead.
    Proceed,
    /// The write goes ahead if the user accepts all of these objections.
    Ask(Vec<Objection<'a, T>>),
    /// The write is refused for all of these objections.
    Refuse(Vec<Objection<'a, T>>),
}

/// Decides about a write. The objections that `consent` leaves standing keep their order.
pub fn decide<'a, T>(
    objections: impl IntoIterator<Item = Objection<'a, T>>,
    consent: Consent,
    asking: Asking,
) -> Decision<'a, T> {
    let mut standing: Vec<_> =
        objections.into_iter().filter(|objection| !objection.is_overridden_by(consent)).collect();
    let suffices_to_answer = asking == Asking::Possible
        && consent.needs_confirmation()
        && standing.iter().all(|objection| objection.is_overridden_by(consent.confirmed()));
    if !suffices_to_answer {
        standing.retain(|objection| objection.rule.level != Level::Irreversible);
    }
    if standing.is_empty() {
        Decision::Proceed
    } else if suffices_to_answer {
        Decision::Ask(standing)
    } else {
        Decision::Refuse(standing)
    }
}

//! Joins the objections that stand into one refusal, and words the advice on overriding them.

use super::allowed;
use super::consent::Consent;
use super::decision::{Asking, Decision, Objection, decide};
use super::rules::{Level, Rule};
use crate::host::failure::{Failure, Result};
use crate::host::terminal::message::Note;

/// Refuses a write for all of the `objections` that `consent` does not override. Asks no question.
pub fn enforce<'a>(
    objections: impl IntoIterator<Item = Objection<'a>>,
    consent: Consent,
) -> Result<()> {
    match decide(objections, consent, Asking::Impossible) {
        Decision::Proceed => Ok(()),
        Decision::Ask(standing) | Decision::Refuse(standing) => {
            let failures = standing.iter().map(|objection| objection.detail.clone());
            join(failures.collect(), &standing, consent).map_or(Ok(()), Err)
        }
    }
}

/// A rule, and the function that fails if a write would break it.
pub type Check<'a> = (&'static Rule, &'a dyn Fn() -> Result<()>);

/// Refuses a write for all of the `checks` that fail. A check may be costly, so it does not run if
/// `consent` overrides its rule.
pub fn verify_all(checks: &[Check<'_>], consent: Consent) -> Result<()> {
    let needed = checks.iter().filter(|(rule, _)| !consent.overrides(rule));
    enforce(needed.filter_map(|&(rule, check)| Some(Objection::new(rule, check().err()?))), consent)
}

/// Like [`verify_all`], for one check.
pub fn verify(
    rule: &'static Rule,
    consent: Consent,
    check: impl FnOnce() -> Result<()>,
) -> Result<()> {
    if consent.overrides(rule) {
        return Ok(());
    }
    enforce(check().err().map(|failure| Objection::new(rule, failure)), consent)
}

/// Returns one refusal with all `failures`, which describe the `standing` objections, or `None` if
/// there are none. The first failure gives the outcome.
pub fn join<T>(
    failures: Vec<Failure>,
    standing: &[Objection<'_, T>],
    consent: Consent,
) -> Option<Failure> {
    let mut notes = Vec::new();
    let forced = Consent { force: true, ..consent };
    if failures.len() > 1
        && standing.iter().any(|objection| objection.rule.needs_force())
        && standing.iter().all(|objection| forced.overrides(objection.rule))
    {
        notes.push(Note::fact("--force would override all of these refusals"));
    }
    if !consent.allowed.paths().is_empty() {
        if standing.iter().any(|objection| objection.rule.needs_force()) {
            notes.push(Note::fact("--allow does not cover a refusal that needs --force"));
        }
        if standing.iter().any(|it| it.rule.level <= Level::Unsafe && it.path.is_none()) {
            notes.push(Note::fact("--allow does not cover a refusal that has no path of its own"));
        }
    }
    let joined = failures.into_iter().reduce(|first, next| {
        first.with(Note::error(next.what()).quoting_data()).with_all(next.notes().to_vec())
    });
    Some(joined?.with_all(notes))
}

/// Returns the hint that allows exactly the `unsafe_edits`, or the buckets that hold them. Returns `None`
/// if one has no path, or if they are too scattered.
pub fn advice_to_allow<T>(unsafe_edits: &[&Objection<'_, T>]) -> Option<Note> {
    let paths: Option<Vec<_>> = unsafe_edits.iter().map(|edit| edit.path_to_allow()).collect();
    let options = allowed::options_for(&paths?)?;
    Some(Note::hint(format!("if you mean it, give boltfs {options}")).quoting_data())
}

/// Returns the hint for a user who has meant an unsafe edit that `--allow` cannot name.
pub fn override_advice() -> Note {
    Note::hint("if you mean it, give boltfs the option --no-strict")
}

//! Decides whether a command may write, although a check has objected.
//!
//! A check returns [`Objection`]s, and never sees an option. Each objection belongs to one of the
//! [`rules`], whose level says which [`Consent`] overrides it. [`decide`] compares the two. A writer
//! calls [`Consent::overrides`] itself only where consent selects another way to go on.
//!
//! | level | no option | `--allow PATH` | `--no-strict` | `--force` | `--strict` | `--strict --force` |
//! | --- | --- | --- | --- | --- | --- | --- |
//! | `Destructive` | refused | refused | refused | passes | refused | passes |
//! | `Unusable` | refused | refused | refused | passes | refused | refused |
//! | `Unsafe` | refused; a terminal asks | passes at PATH, also with `--strict` | passes | passes | refused | refused |
//! | `Doubtful` | refused; a terminal asks | as with no option | passes | passes | refused | passes |
//! | `Unchecked` | passes | passes | passes | passes | refused | refused |
//! | `Irreversible` | passes; a terminal asks | as with no option | passes | passes | passes | passes |
//!
//! A refusal has every objection that stands, so an option that the user adds for one of them passes
//! nothing unseen.

pub mod allowed;
pub mod consent;
pub mod decision;
pub mod refusal;
pub mod rules;

pub use allowed::Allowed;
pub use consent::{Consent, Strictness};
pub use decision::{Asking, Decision, Objection, decide};
pub use refusal::{enforce, verify, verify_all};
pub use rules::{Level, Rule};

//! The options with which the user overrides objections.

use super::allowed::Allowed;
use super::rules::{Level, Rule};
use crate::host::command_line::CommandLine;

/// The treatment of unsafe edits, which the application would misread. If a mount and the command
/// that ends it differ, the later variant counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strictness {
    /// Ask at a terminal, and refuse them elsewhere.
    #[default]
    Ask,
    /// Commit them: `--no-strict` is given, or the user has answered yes.
    Lenient,
    /// Refuse them without a question, even with `--force`.
    Strict,
}

/// The options that decide which objections stop a command.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    /// Override every refusal but that of `--strict`, and ask no question.
    pub(super) force: bool,
    /// The treatment of unsafe edits.
    pub strictness: Strictness,
    /// The paths whose unsafe edits are accepted with any `strictness`.
    pub allowed: Allowed,
}

impl Consent {
    /// No option.
    pub const NONE: Consent =
        Consent { force: false, strictness: Strictness::Ask, allowed: Allowed::NONE };

    /// `--force` alone.
    pub const FORCE: Consent = Consent { force: true, ..Consent::NONE };

    /// Returns the consent of the options that a command line or a request has.
    pub const fn new(force: bool, strictness: Strictness, allowed: Allowed) -> Consent {
        Consent { force, strictness, allowed }
    }

    /// Returns the consent of a command that has no such option but `--force`.
    pub const fn of_force(force: bool) -> Consent {
        Consent { force, ..Consent::NONE }
    }

    /// Returns true if `--force` is given. This is only for sending the option to a daemon.
    pub fn sends_force(self) -> bool {
        self.force
    }

    /// Adds `--force` to an advised `command`, if the user has given it.
    pub fn repeat_force(self, command: CommandLine) -> CommandLine {
        command.flag_if(self.force, "--force")
    }

    /// Returns the consent with the options of both.
    pub fn union(self, other: Consent) -> Consent {
        Consent {
            force: self.force || other.force,
            strictness: self.strictness.max(other.strictness),
            allowed: self.allowed.union(other.allowed),
        }
    }

    /// Returns the consent after the user has agreed to the unsafe edits.
    pub fn confirmed(self) -> Consent {
        Consent { strictness: self.strictness.max(Strictness::Lenient), ..self }
    }

    /// Returns true if these options override every objection of `rule`.
    pub fn overrides(self, rule: &Rule) -> bool {
        match rule.level {
            Level::Irreversible => !self.needs_confirmation(),
            Level::Unchecked => !self.is_strict(),
            Level::Doubtful => self.answers_yes(),
            Level::Unsafe => self.answers_yes() && !self.is_strict(),
            Level::Unusable => self.force && !self.is_strict(),
            Level::Destructive => self.force,
        }
    }

    /// Returns true for `--strict`.
    pub fn is_strict(self) -> bool {
        self.strictness == Strictness::Strict
    }

    /// Returns true if `--no-strict`, `--force` or an answer says yes to a question in advance.
    fn answers_yes(self) -> bool {
        self.force || self.strictness == Strictness::Lenient
    }

    /// Returns true if no option decides about all unsafe edits, so that a user at a terminal is asked.
    pub fn needs_confirmation(self) -> bool {
        !self.force && self.strictness == Strictness::Ask
    }
}

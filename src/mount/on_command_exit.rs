//! Decides whether to commit, discard or keep the edits when the command of a mount exits, or
//! the user ends a mount in the foreground.

use std::sync::mpsc::Receiver;

use os_display::Quotable;

use crate::fs::commit::finish::{self, FinalAction};
use crate::fs::commit::policy::CommitPolicy;
use crate::fs::store::Store;
use crate::host::process::command::Exit;
use crate::host::terminal::prompt;
use crate::mount::watch::Event;

/// Chooses the action from the command's exit status. After a failure, prompts the user if
/// `can_ask` (standard input is a terminal). Returns `None` for an ordinary commit.
pub fn decide(
    exit: Exit,
    can_ask: bool,
    store: &Store,
    event_rx: &Receiver<Event>,
) -> Option<FinalAction> {
    if exit.hung_up {
        return Some(FinalAction::Keep);
    }
    if exit.status == 0 {
        return None;
    }
    if !can_ask || store.staged_count() == Some(0) {
        return Some(FinalAction::CommandFailed);
    }
    let target = store.target().maybe_quote();
    let pending = match store.staged_count() {
        Some(1) => format!("1 change to {target} is pending"),
        Some(n) => format!("{n} changes to {target} are pending"),
        None => format!("changes to {target} are pending"),
    };
    let mut situation = format!(
        "the command ended with exit status {}, and {pending}: {}.",
        exit.status,
        finish::list_pending(store)
    );
    if let Some(damage) = store.damage_to_confirm_at_end() {
        situation.push_str(&format!("\n{damage}"));
    }
    Some(prompt_for_action(
        &situation,
        FinalAction::CommandFailed,
        event_rx,
    ))
}

/// Prompts the user if the edits have damage warnings. Returns `None` for an ordinary commit.
pub fn confirm_damage(store: &Store, event_rx: &Receiver<Event>) -> Option<FinalAction> {
    let damage = store.damage_to_confirm_at_end()?;
    Some(prompt_for_action(&damage, FinalAction::Declined, event_rx))
}

/// Describes the `situation` on the terminal, and prompts. Returns `on_discard` if the user
/// chooses to discard. Without an answer the edits are kept.
fn prompt_for_action(
    situation: &str,
    on_discard: FinalAction,
    event_rx: &Receiver<Event>,
) -> FinalAction {
    let question = "Commit [c], discard [d], or keep the edits in the journal for later [k]?";
    let choices = vec![
        ("commit", FinalAction::Commit(CommitPolicy::default())),
        ("discard", on_discard),
        ("keep", FinalAction::Keep),
    ];
    let is_interrupted = || {
        event_rx
            .try_iter()
            .any(|event| matches!(event, Event::Signal(_)))
    };
    prompt::choose(situation, question, choices, is_interrupted).unwrap_or(FinalAction::Keep)
}

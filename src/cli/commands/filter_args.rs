//! The arguments that `query`, `update` and `rm --where` share.

use clap::{ArgAction, Args};

use super::args::ViewArgs;
use crate::cli::exit::{Failed, USAGE};
use crate::fs::overlay::Values;
use crate::host::failure::Failure;
use crate::host::text::quote::Quotable;
use crate::ops::direct::filter::failure_of;
use crate::value::filter::{Argument, Inputs, Program};

// A doc comment of this type would become the help of the commands.
#[derive(Debug, Args)]
pub struct FilterArgs {
    /// Take only the records for which the jq filter COND gives true
    #[arg(long = "where", value_name = "COND", allow_hyphen_values = true)]
    condition: Option<String>,

    /// Set $NAME to the string TEXT (repeatable)
    #[arg(long, num_args = 2, value_names = ["NAME", "TEXT"], action = ArgAction::Append)]
    #[arg(allow_hyphen_values = true)]
    arg: Vec<String>,

    /// Set $NAME to a value of JSON, such as a number (repeatable)
    #[arg(long, num_args = 2, value_names = ["NAME", "JSON"], action = ArgAction::Append)]
    #[arg(allow_hyphen_values = true)]
    argjson: Vec<String>,
}

impl FilterArgs {
    /// Compiles the main filter of a command.
    pub fn compile_filter(
        &self,
        view: &ViewArgs,
        code: &str,
        inputs: Inputs,
    ) -> Result<Program, Failed> {
        self.compile(view, "invalid filter", code, inputs)
    }

    /// Compiles the condition, if there is one.
    pub fn compile_condition(&self, view: &ViewArgs) -> Result<Option<Program>, Failed> {
        let compile = |code| self.compile(view, "invalid condition", code, Inputs::Tested);
        self.condition.as_deref().map(compile).transpose()
    }

    fn compile(
        &self,
        view: &ViewArgs,
        subject: &str,
        code: &str,
        inputs: Inputs,
    ) -> Result<Program, Failed> {
        let usage = |failure| Failed { failure, status: USAGE };
        if view.raw || view.values.is_some_and(|values| values != Values::All) {
            let what = "a filter always gets the decoded values, as with --values all";
            return Err(usage(Failure::new(what, "leave out --raw and --values")));
        }
        let arguments = self.arguments().map_err(usage)?;
        Program::compile(code, &arguments, inputs).map_err(|e| usage(failure_of(subject, e)))
    }

    fn arguments(&self) -> Result<Vec<Argument>, Failure> {
        let strings = self.arg.chunks_exact(2).map(|pair| Ok(Argument::string(&pair[0], &pair[1])));
        let values = self.argjson.chunks_exact(2).map(|pair| {
            Argument::json(&pair[0], &pair[1]).ok_or_else(|| {
                let what = format!("--argjson {} is not one value of JSON", pair[0].maybe_quote());
                Failure::new(what, "pass a string with --arg, and several values as an array")
            })
        });
        strings.chain(values).collect()
    }
}

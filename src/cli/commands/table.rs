//! The macro that declares a table of subcommands.

/// Declares an enum of subcommands, one per line: the name, and the type that holds the arguments
/// and has a `run` method. That type's doc comment is the help text. Commands may be grouped under
/// the headings of `--help`. A command whose exit status 1 is an answer is followed by the
/// exit status of its failures.
macro_rules! commands {
    ($name:ident { $($(#[$attr:meta])* $word:ident($arguments:ty) $($on_failure:ident)?,)* }) => {
        // A doc comment here would become the help.
        #[derive(Debug, clap::Subcommand)]
        pub enum $name {
            $($(#[$attr])* $word($arguments),)*
        }

        impl $name {
            /// Runs the command. Returns its exit status.
            pub fn run(self) -> Result<u8, crate::cli::exit::Failed> {
                use crate::cli::exit::Failed;
                match self {
                    $($name::$word(arguments) => {
                        let status = arguments.run();
                        // The database is closed now, so its lock does not wait for the consumer.
                        let written = crate::host::terminal::stdout::finish();
                        let finish = || -> Result<u8, Failed> {
                            let status = status?;
                            written?;
                            Ok(status)
                        };
                        finish()$(.map_err(|failed| Failed { status: $on_failure, ..failed }))?
                    })*
                }
            }
        }
    };
    ($name:ident {
        $($group:literal { $($(#[$attr:meta])* $word:ident($arguments:ty) $($on_failure:ident)?,)* })*
    }) => {
        crate::cli::commands::table::commands!($name {
            $($($(#[$attr])* $word($arguments) $($on_failure)?,)*)*
        });

        impl $name {
            /// The headings of `--help`, each with its number of commands, in order.
            pub const GROUPS: &[(&str, usize)] = &[
                $(($group, [$(stringify!($word)),*].len()),)*
            ];

            /// Returns the function that adds only the command `name` to a definition.
            pub fn definition_of(name: &str) -> Option<fn(clap::Command) -> clap::Command> {
                use clap::Subcommand;
                $($({
                    // Only the definition of this enum is used, and never a value.
                    #[allow(dead_code)]
                    #[derive(Subcommand)]
                    enum Single {
                        $(#[$attr])* $word($arguments),
                    }
                    if Single::has_subcommand(name) {
                        return Some(Single::augment_subcommands);
                    }
                })*)*
                None
            }
        }
    };
}

pub(in crate::cli) use commands;

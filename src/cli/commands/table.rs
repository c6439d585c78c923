//! The macro that declares a table of subcommands.

/// Declares an enum of subcommands, one per line: the name, and the type that holds the arguments
/// and has a `run` method. That type's doc comment is the help text. Commands may be grouped under
/// the headings of `--help`. Append `or_trouble` to a command whose exit statuses 0 and 1 are
/// answers, so that a failure exits with 2.
macro_rules! commands {
    ($name:ident { $($(#[$attr:meta])* $word:ident($arguments:ty) $($handler:ident)?,)* }) => {
        // A doc comment here would become the help.
        #[derive(Debug, clap::Subcommand)]
        pub enum $name {
            $($(#[$attr])* $word($arguments),)*
        }

        impl $name {
            /// Runs the command. Returns its exit status.
            ///
            /// # Errors
            /// The command failed or was incomplete. The exit status is then 1.
            pub fn run(self) -> crate::host::failure::Result<u8> {
                match self {
                    $($name::$word(arguments) => {
                        let status = arguments.run();
                        // The database is closed now, so its lock does not wait for the consumer.
                        let written = crate::host::terminal::stdout::finish();
                        let status = status.and_then(|status| written.map(|()| status));
                        $(let status = Ok($handler(status));)?
                        status
                    })*
                }
            }
        }
    };
    ($name:ident {
        $($group:literal { $($(#[$attr:meta])* $word:ident($arguments:ty) $($handler:ident)?,)* })*
    }) => {
        crate::cli::commands::table::commands!($name {
            $($($(#[$attr])* $word($arguments) $($handler)?,)*)*
        });

        impl $name {
            /// The headings of `--help`, each with its number of commands, in order.
            pub const GROUPS: &[(&str, usize)] = &[
                $(($group, [$(stringify!($word)),*].len()),)*
            ];
        }
    };
}

pub(in crate::cli) use commands;

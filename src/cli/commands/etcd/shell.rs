//! `boltfs etcd shell DB [-- COMMAND…]`: runs kubectl, Helm or a shell against a read-only
//! Kubernetes API that serves the database.

use std::ffi::OsString;
use std::io;

use clap::Args;
use tokio::sync::oneshot;

use super::database_args::{DatabaseArgs, open_with_wal, state_at_revision};
use crate::cli::commands::args::KeyFileArgs;
use crate::cli::exit::FAILURE_WITH_COMMAND;
use crate::datadir::key_files::read_keys_for;
use crate::etcd_ops::api::handler::Api;
use crate::etcd_ops::api::http::HttpServer;
use crate::etcd_ops::api::kubeconfig::{self, Password, PrivateDirectory};
use crate::etcd_ops::api::launch::{Guard, Launch};
use crate::etcd_ops::api::objects::{Objects, find_roots};
use crate::host::failure::{Failure, Result};
use crate::host::process::command::{Exit, Running};
use crate::host::process::signals::{self, Interrupt};
use crate::host::terminal::logging;
use crate::host::terminal::message::{Message, Note};
use crate::host::terminal::printer::say;
use crate::host::text::quote::Quotable;
use crate::open::etcd::build_index;

/// Run kubectl, Helm or k9s on the database
///
/// Serves the Kubernetes objects as a read-only API on 127.0.0.1, and runs COMMAND, or a shell,
/// with KUBECONFIG set. Only the holder of that kubeconfig gets an answer. The server ends, and the
/// kubeconfig is removed, when COMMAND exits. Until then etcd cannot start on the database.
///
/// In bash, zsh, fish and sh, kubectl and Helm reach the database whatever the startup files set.
/// sudo, nested shells, scripts, and a client that is run by its path or through a variable can
/// still reach the live cluster. So can an alias or function in which boltfs does not see that.
///
/// Exit status: that of COMMAND; 125 boltfs failed; 126 COMMAND cannot be run; 127 COMMAND was not
/// found.
#[derive(Debug, Args)]
#[command(after_help = "Example: boltfs etcd shell db -- sh -c 'ls -l \"$KUBECONFIG\"'

With kubectl and Helm:
    boltfs etcd shell /var/lib/etcd -- kubectl describe pod web-0 -n shop
    boltfs etcd shell backup.db -- helm get values shop")]
pub struct ShellArgs {
    #[command(flatten)]
    file: DatabaseArgs,

    /// Serve this revision
    #[arg(long, value_name = "REV", value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,

    /// kube-apiserver's --etcd-prefix, if the database holds several clusters
    #[arg(long, value_name = "PREFIX", hide_short_help = true)]
    etcd_prefix: Option<String>,

    #[command(flatten)]
    encryption: KeyFileArgs,

    /// The command and its arguments (default: $SHELL)
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<OsString>,
}

impl ShellArgs {
    /// Serves the database while the command runs. Returns the command's exit status.
    pub fn run(self) -> Result<u8> {
        self.serve(self.open()?)
    }

    fn open(&self) -> Result<Objects> {
        let keys = read_keys_for(&self.file.target.database, &self.encryption.key_files)?;
        let opened = open_with_wal(&self.file)?;
        let is_inexact = opened.exactness_of_recovery().may_lack_writes();
        let (snapshot, rebuilt) = state_at_revision(opened, self.revision)?;
        let index = build_index(&snapshot, self.revision)?;
        let database = self.file.target.database.clone();
        let roots = find_roots(&database, &snapshot, &index, self.etcd_prefix.as_deref())?;
        if let Some(range) = &rebuilt
            && let Some(warning) = range.unnamed_keys_warning(index.revision())
        {
            logging::warn(warning);
        }
        let revision = self.revision;
        let objects =
            Objects { snapshot, index, keys, roots, rebuilt, is_inexact, database, revision };
        // Responses repeat these warnings, but Helm and k9s do not show them.
        objects.warnings("").iter().for_each(logging::warn);
        Ok(objects)
    }

    fn serve(&self, objects: Objects) -> Result<u8> {
        let to_failure = |what: &'static str, next: &'static str| {
            move |e: io::Error| Failure::new(format!("cannot {what}: {e}"), next)
        };
        let socket_failure = to_failure("listen on 127.0.0.1", "bring the loopback interface up");
        let process_failure = to_failure("start a process", "check the limits: ulimit -a");
        signals::survive_limits();
        // From here on a signal goes to the command, so that the kubeconfig is always removed.
        let interrupt = Interrupt::listen().map_err(process_failure)?;

        let server = HttpServer::bind().map_err(socket_failure)?;
        let secret = Password::new().map_err(to_failure("read /dev/urandom", "mount /dev"))?;
        let text = kubeconfig::render(server.address().map_err(socket_failure)?, &secret);
        let directory =
            PrivateDirectory::create(&std::env::temp_dir()).map_err(kubeconfig_failure)?;
        directory.write("kubeconfig", &text).map_err(kubeconfig_failure)?;

        let launch = Launch::prepare(&self.command, &directory).map_err(kubeconfig_failure)?;
        self.announce(&launch, objects.index.revision());
        let (exit_sender, exit_receiver) = oneshot::channel();
        let on_exit = move |status| {
            let _ = exit_sender.send(status);
        };
        let child = Running::start_with(&launch.command, &launch.environment(), on_exit)
            .map_err(process_failure)?;
        interrupt.set_handler(move |signal| child.signal(signal));
        let exit = server.serve_until(Api::new(objects), secret, exit_receiver);
        Ok(exit.map_or(FAILURE_WITH_COMMAND, |exit| Exit::of(exit).status))
    }

    /// Prints the banner of an interactive shell, and warns if the live cluster may be reached.
    fn announce(&self, launch: &Launch, revision: i64) {
        let database = self.file.target.database.maybe_quote();
        if launch.is_interactive && launch.guard == Guard::StartupFiles {
            let banner = format!(
                "at the (boltfs) prompt, kubectl, helm and k9s read revision {revision} of {database}"
            );
            say(Message::outcome(banner).with_all([
                Note::warning("sudo, nested shells and scripts can still reach the live cluster"),
                Note::detail(
                    "so can a client that is run by its path or through a variable, and an alias \
                     or function in which boltfs does not see that",
                ),
            ]));
        }
        if launch.guard == Guard::Unsure {
            let program = launch.command.first().cloned().unwrap_or_default();
            let cause =
                format!("{} cannot be kept from changing KUBECONFIG", program.maybe_quote());
            let risk = format!("kubectl and helm may reach the live cluster instead of {database}");
            let test =
                Note::hint("this must print \"boltfs\"").run("kubectl config current-context");
            logging::warn(Message::warning(risk).with(Note::detail(cause)).with(test));
        }
    }
}

fn kubeconfig_failure(e: io::Error) -> Failure {
    let parent = std::env::temp_dir();
    Failure::new(
        format!("cannot create the kubeconfig in {}: {e}", parent.maybe_quote()),
        "set TMPDIR to a writable directory, such as /dev/shm",
    )
}

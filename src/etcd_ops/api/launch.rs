//! The command line, the environment and the startup files of the command that `etcd shell` runs.
//!
//! On a control plane node, the startup files of a shell often lead kubectl to the live cluster:
//! they export KUBECONFIG, or define an alias with `--kubeconfig` or `sudo`. They also put kubectl
//! on the PATH, so they cannot be skipped. Each shell therefore gets a file from `startup/`, which
//! reads the user's files and then undoes these settings.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::{env, io};

use super::kubeconfig::PrivateDirectory;

/// The variables that name a file in the private directory. kubectl names its cache after the
/// server's URL, which has the secret.
const FILES: [(&str, &str); 3] =
    [("KUBECONFIG", "kubeconfig"), ("BOLTFS_KUBECONFIG", "kubeconfig"), ("KUBECACHEDIR", "cache")];

/// kubectl's switches. A kuberc can give any flag a default. The WebSocket library rejects a URL
/// with a password; without it, `exec` and `port-forward` print the refusal of the server.
const SWITCHES: [(&str, &str); 3] = [
    ("KUBERC", "off"),
    ("KUBECTL_REMOTE_COMMAND_WEBSOCKETS", "false"),
    ("KUBECTL_PORT_FORWARD_WEBSOCKETS", "false"),
];

/// The variables that take precedence over the kubeconfig, or let every bash script change it.
const OVERRIDES: [&str; 6] = [
    "HELM_KUBEAPISERVER",
    "HELM_KUBECONTEXT",
    "HELM_KUBETOKEN",
    "BASH_ENV",
    "BASH_FUNC_kubectl%%",
    "BASH_FUNC_helm%%",
];

/// The files that every known shell may need.
const SCRIPTS: [(&str, &str); 7] = [
    ("names.sed", include_str!("startup/names.sed")),
    ("review.sed", include_str!("startup/review.sed")),
    ("client.sh", include_str!("startup/client.sh")),
    ("guard.sh", include_str!("startup/guard.sh")),
    ("rc.bash", include_str!("startup/rc.bash")),
    ("rc.fish", include_str!("startup/rc.fish")),
    ("rc.sh", include_str!("startup/rc.sh")),
];

/// The means by which the clients of a command are kept on the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guard {
    /// The command is not a shell, and inherits the environment.
    Environment,
    /// The command is a shell whose startup files are read and then overruled.
    StartupFiles,
    /// The command may replace the environment: sudo, a login shell, or an unknown shell.
    Unsure,
}

/// A command that is ready to run.
pub struct Launch {
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// The means by which its clients are kept on the database.
    pub guard: Guard,
    /// The command has no script to run, so that a shell would prompt for commands.
    pub is_interactive: bool,
    /// The variables to set.
    variables: Vec<(&'static str, OsString)>,
}

impl Launch {
    /// Prepares `command`, or the user's shell if it is empty. `directory` has the kubeconfig, and
    /// gets the startup files.
    pub fn prepare(command: &[OsString], directory: &PrivateDirectory) -> io::Result<Launch> {
        let shell = env::var_os("SHELL")
            .filter(|shell| !shell.is_empty())
            .unwrap_or_else(|| "/bin/sh".into());
        let (program, arguments) = command.split_first().unwrap_or((&shell, &[]));
        let files = FILES.map(|(name, file)| (name, directory.path().join(file).into()));
        let switches = SWITCHES.map(|(name, value)| (name, value.into()));
        let mut launch = Launch {
            command: [std::slice::from_ref(program), arguments].concat(),
            guard: Guard::StartupFiles,
            is_interactive: !has_flag(arguments, 'c') && arguments.iter().all(is_option),
            variables: [files, switches].concat(),
        };
        let is_login = has_flag(arguments, 'l') || arguments.iter().any(|arg| arg == "--login");
        let has_rc_file = arguments.iter().any(|arg| arg == "--rcfile" || arg == "--init-file");
        let name = Path::new(program).file_name().and_then(OsStr::to_str);
        match name.unwrap_or_default() {
            "zsh" => {
                for file in [".zshenv", ".zprofile", ".zshrc", ".zlogin"] {
                    let script = include_str!("startup/rc.zsh");
                    directory.write(file, &format!("boltfs_file={file}\n{script}"))?;
                }
                launch.redirect_startup_files("ZDOTDIR", directory.path());
            }
            "fish" => launch.insert_option("-C", "source $BOLTFS_SHELL_DIR/rc.fish".into()),
            // No option makes these shells read a file after the profile.
            "bash" | "sh" | "ash" | "dash" | "ksh" | "mksh" if is_login || has_rc_file => {
                launch.guard = Guard::Unsure;
            }
            "bash" => launch.insert_option("--rcfile", directory.path().join("rc.bash").into()),
            "sh" | "ash" | "dash" | "ksh" | "mksh" => {
                launch.redirect_startup_files("ENV", &directory.path().join("rc.sh"));
            }
            "sudo" | "doas" | "su" | "runuser" | "tmux" | "screen" | "csh" | "tcsh" | "nu" => {
                launch.guard = Guard::Unsure;
            }
            // The program is `$SHELL`, but not a known shell.
            _ if command.is_empty() => launch.guard = Guard::Unsure,
            _ => launch.guard = Guard::Environment,
        }
        if launch.guard == Guard::StartupFiles {
            write_scripts(directory)?;
            launch.variables.push(("BOLTFS_SHELL_DIR", directory.path().into()));
        }
        Ok(launch)
    }

    /// Returns the variables to set, and with `None` those to remove.
    pub fn environment(&self) -> Vec<(&str, Option<&OsStr>)> {
        self.variables
            .iter()
            .map(|(name, value)| (*name, Some(value.as_os_str())))
            .chain(OVERRIDES.map(|name| (name, None)))
            .collect()
    }

    /// Inserts an option before the user's arguments.
    fn insert_option(&mut self, option: &str, value: OsString) {
        self.command.splice(1..1, [option.into(), value]);
    }

    /// Sets the variable `name`, which locates a shell's startup files, to `path`. Our startup
    /// files find its former value in `BOLTFS_SHELL_RC`.
    fn redirect_startup_files(&mut self, name: &'static str, path: &Path) {
        let former = env::var_os(name).unwrap_or_default();
        self.variables.extend([("BOLTFS_SHELL_RC", former), (name, path.into())]);
    }
}

fn is_option(argument: &OsString) -> bool {
    argument.as_encoded_bytes().starts_with(b"-")
}

/// Returns true if the options of a shell have this one-letter flag, alone or with others.
fn has_flag(arguments: &[OsString], flag: char) -> bool {
    arguments
        .iter()
        .take_while(|argument| is_option(argument))
        .filter_map(|option| option.to_str())
        .any(|option| !option.starts_with("--") && option.contains(flag))
}

/// Writes the scripts, and the files that restore the variables in a POSIX shell and in fish.
fn write_scripts(directory: &PrivateDirectory) -> io::Result<()> {
    let files = FILES.map(|(name, file)| (name, format!("$BOLTFS_SHELL_DIR/{file}")));
    let switches = SWITCHES.map(|(name, value)| (name, value.to_owned()));
    let mut posix = String::new();
    let mut fish = String::new();
    // Exported functions are not variables to a shell.
    for name in OVERRIDES.iter().filter(|name| !name.ends_with('%')) {
        posix.push_str(&format!("unset {name}\n"));
        fish.push_str(&format!("set -gu {name}\n"));
    }
    for (name, value) in [files, switches].concat() {
        posix.push_str(&format!("export {name}=\"{value}\"\n"));
        fish.push_str(&format!("set -gx {name} \"{value}\"\n"));
    }
    let variables = [("variables.sh", &*posix), ("variables.fish", &*fish)];
    for (name, content) in SCRIPTS.into_iter().chain(variables) {
        directory.write(name, content)?;
    }
    Ok(())
}

//! The advice on a new data directory that succeeds an old one: a rescue copy, or the output of a
//! repair.
//!
//! The new directory takes the path of the old one, and etcd keeps its `--data-dir`. Another path in
//! that flag would start an empty cluster under kubeadm, whose etcd sees only its volume. The advice
//! is a link, not a mount: a mount that a reboot loses starts an empty etcd, but a broken link stops it.

use std::path::{Path, PathBuf};

use crate::etcd::directory::DataDir;
use crate::host::file::resolve;
use crate::host::terminal::message::Note;
use crate::host::text::quote::Quotable;

/// A new data directory that etcd must find at the path of an old one.
#[derive(Debug)]
pub struct Successor {
    /// The absolute path of the new directory.
    new: PathBuf,
    /// The old data directory, if the new one lies inside it, and so would be moved away with it.
    enclosing: Option<PathBuf>,
}

impl Successor {
    /// Describes the directory at the canonical path `new`, which succeeds `old`. The user has named
    /// `old` as `user_path`. Returns `None` if `new` is that data directory itself.
    pub fn of(old: &DataDir, user_path: &Path, new: &Path) -> Option<Successor> {
        let displaced = old.displaced();
        let root = displaced.as_ref().and_then(|it| it.root()).unwrap_or(old.root());
        // The two differ if `member` is a link.
        let roots = [resolve::canonical_or_same(user_path), root.to_owned()];
        if roots.iter().any(|root| root == new) {
            return None;
        }
        let enclosing = roots.into_iter().find(|root| new.starts_with(root));
        Some(Successor { new: new.to_owned(), enclosing })
    }

    /// Returns the step that gives the new directory the files by which k3s and RKE2 know the `old`
    /// one as theirs.
    pub fn step_to_copy_k3s_files(&self, old: &DataDir) -> Note {
        let root = old.member().parent().unwrap_or(old.member());
        let files = ["name", "config"].map(|name| root.join(name));
        let new = self.new.as_os_str().maybe_quote();
        let step =
            Note::step(format!("copy `name` and `config` from the old data directory to {new}"));
        if !files.iter().all(|file| file.is_file()) {
            return step;
        }
        let [name, config] = files.each_ref().map(|file| file.as_os_str().maybe_quote());
        step.run(format!("cp -p {name} {config} {new}"))
    }

    /// Returns the steps after which etcd finds the new directory, with their details.
    pub fn steps(&self) -> Vec<Note> {
        let new = self.new.as_os_str().maybe_quote();
        let mut steps = Vec::new();
        let mut target = new.to_string();
        if let Some(old) = &self.enclosing {
            let old = old.as_os_str().maybe_quote();
            steps.push(Note::step(format!("first move {new} out of {old}")));
            "the directory that you have moved out".clone_into(&mut target);
        }
        steps.extend([
            Note::step(format!(
                "before etcd starts, move its old data directory away or unmount it for good, and \
                 put a link to {target} at that path"
            )),
            Note::detail(
                "remove an empty mount point and its line in fstab first, and use `ln -sT`: a link \
                 inside the old directory starts an empty etcd",
            ),
            Note::detail("in a container, the link must be the volume itself"),
            Note::detail(
                "if etcd runs with --wal-dir, remove that flag: on the old WAL, etcd applies every \
                 request again",
            ),
        ]);
        steps
    }
}

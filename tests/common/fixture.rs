//! The databases in tests/fixtures, and their manifest.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::OnceLock;

use serde_json::Value;

use super::environment::new_command;
use super::temp::TempDir;

/// One database of the manifest.
pub struct Fixture {
    /// The entry in the manifest.
    pub entry: &'static Value,
}

impl Fixture {
    pub fn all() -> impl Iterator<Item = Fixture> {
        let list = manifest()["fixtures"].as_array().expect("the manifest lists fixtures");
        list.iter().map(|entry| Fixture { entry })
    }

    /// Returns the fixtures of one class: healthy, quirk, recoverable or corrupt.
    pub fn of_class(class: &str) -> impl Iterator<Item = Fixture> {
        Fixture::all().filter(move |fixture| fixture.class() == class)
    }

    /// Returns the fixture whose file name, without `.gz`, is `name`.
    pub fn named(name: &str) -> Fixture {
        Fixture::all()
            .find(|fixture| fixture.name() == name)
            .unwrap_or_else(|| panic!("there is no fixture {name}"))
    }

    /// Returns the file name without `.gz`.
    pub fn name(&self) -> &'static str {
        let file = self.text("file");
        file.strip_suffix(".gz").unwrap_or(file)
    }

    /// Returns the class: healthy, quirk, recoverable or corrupt.
    pub fn class(&self) -> &'static str {
        self.text("class")
    }

    /// Returns a string field of the entry.
    pub fn text(&self, field: &str) -> &'static str {
        self.entry[field]
            .as_str()
            .unwrap_or_else(|| panic!("{} has no {field}", self.entry["file"]))
    }

    /// Returns a numeric field of the entry, or `None` if it is absent or null.
    pub fn number(&self, field: &str) -> Option<u64> {
        self.entry[field].as_u64()
    }

    /// Copies the database into `directory`, decompressing it if necessary.
    pub fn copy_to(&self, directory: &Path) -> PathBuf {
        let source = fixtures_dir().join(self.text("file"));
        let target = directory.join(self.name());
        if self.entry["gzip"] == true {
            let out = File::create(&target)
                .unwrap_or_else(|e| panic!("cannot create {}: {e}", target.display()));
            let status = new_command("gzip")
                .arg("-dc")
                .arg(&source)
                .stdin(Stdio::null())
                .stdout(out)
                .status()
                .expect("gzip runs");
            assert!(status.success(), "gzip -dc {} failed", source.display());
        } else {
            copy_content(&source, &target);
        }
        target
    }

    /// Copies the database into a new temporary directory.
    pub fn copy(&self) -> (TempDir, PathBuf) {
        let directory = TempDir::new("fixture");
        let file = self.copy_to(directory.path());
        (directory, file)
    }
}

/// Copies a file without its mode, which in the repository depends on the umask of the checkout.
pub fn copy_content(source: &Path, target: &Path) {
    File::open(source)
        .and_then(|mut from| std::io::copy(&mut from, &mut File::create(target)?))
        .unwrap_or_else(|e| panic!("cannot copy {}: {e}", source.display()));
}

/// Returns the parsed tests/fixtures/MANIFEST.json.
pub fn manifest() -> &'static Value {
    static MANIFEST: OnceLock<Value> = OnceLock::new();
    MANIFEST.get_or_init(|| {
        let file = fixtures_dir().join("MANIFEST.json");
        let text =
            fs::read(&file).unwrap_or_else(|e| panic!("cannot read {}: {e}", file.display()));
        serde_json::from_slice(&text).expect("the manifest is JSON")
    })
}

fn fixtures_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

//! The secret of one run, and the private directory with the kubeconfig that hands it to clients.
//!
//! client-go sends the credentials of a kubeconfig only over TLS. But Go's HTTP client sends the
//! user and password of a URL as basic authentication over any connection, and masks the password
//! in its errors. So the secret is part of the server's URL. The Python client does the opposite:
//! it ignores that part of the URL, and sends the token of the kubeconfig. So the secret is
//! also the token.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha2::{Digest, Sha256};

use crate::host::file::private_dir;
use crate::host::terminal::logging;
use crate::host::text::quote::Quotable;
use crate::value::codec::hex;

/// The user in the URL, and the name of the cluster and the context.
const NAME: &str = "boltfs";

/// A password of 256 random bits.
pub struct Password(String);

impl Password {
    /// Creates a secret from the kernel's random source.
    pub fn new() -> io::Result<Password> {
        let mut bytes = [0; 32];
        File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        Ok(Password(hex::encode(&bytes)))
    }

    /// Returns true if the value of an `Authorization` header has the secret.
    pub fn is_in(&self, authorization: &[u8]) -> bool {
        let Some(space) = authorization.iter().position(|&byte| byte == b' ') else {
            return false;
        };
        let (scheme, credentials) = authorization.split_at(space);
        let expected = match &*scheme.to_ascii_lowercase() {
            b"basic" => BASE64.encode(format!("{NAME}:{}", self.0)),
            b"bearer" => self.0.clone(),
            _ => return false,
        };
        // The time of a comparison of hashes reveals nothing about the secret.
        Sha256::digest(credentials.trim_ascii()) == Sha256::digest(expected)
    }
}

/// A temporary directory with mode 0700, removed with its content on drop.
pub struct PrivateDirectory(PathBuf);

impl PrivateDirectory {
    /// Creates the directory in `parent`, under a random name.
    pub fn create(parent: &Path) -> io::Result<PrivateDirectory> {
        private_dir::create(parent, "boltfs-shell-").map(PrivateDirectory)
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates a file with mode 0600, and returns its path.
    pub fn write(&self, name: &str, content: &str) -> io::Result<PathBuf> {
        let path = self.0.join(name);
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(0o600).open(&path)?;
        file.write_all(content.as_bytes())?;
        Ok(path)
    }
}

impl Drop for PrivateDirectory {
    fn drop(&mut self) {
        if let Err(e) = fs::remove_dir_all(&self.0)
            && e.kind() != io::ErrorKind::NotFound
        {
            logging::warn(format!("cannot remove {}: {e}", self.0.maybe_quote()));
        }
    }
}

/// Returns the kubeconfig for the server at `address`.
pub fn render(address: SocketAddr, Password(secret): &Password) -> String {
    format!(
        "\
apiVersion: v1
kind: Config
current-context: {NAME}
clusters:
- name: {NAME}
  cluster:
    server: http://{NAME}:{secret}@{address}
users:
- name: {NAME}
  user: {{token: '{secret}'}}
contexts:
- name: {NAME}
  context: {{cluster: {NAME}, user: {NAME}}}
"
    )
}

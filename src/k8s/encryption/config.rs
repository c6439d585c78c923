//! The files that hold a cluster's keys.
//!
//! | who has it | file |
//! | --- | --- |
//! | kube-apiserver | `EncryptionConfiguration`, once `EncryptionConfig`, as YAML or JSON |
//! | Talos | the machine configuration: a secret for each provider, or `KubeEtcdEncryptionConfig` |
//! | talosctl | `keyring.yaml`, which machine configurations are made from |

use std::fmt;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::cipher::Provider;
use super::keyring::EncryptionKeys;
use super::provider_config::{EncryptionKey, ProviderConfig, ResourceConfig};
use crate::k8s::display::read as read_object;
use crate::k8s::node::{Node, Value};
use crate::k8s::validation_error::ValidationError;

/// The flag of kube-apiserver that names its key file.
const FLAG: &str = "--encryption-provider-config=";
/// Padding can be missing in what was copied by hand.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Why a file gives no keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyFileError {
    /// It is not text.
    NotText,
    /// It is neither YAML nor JSON.
    Syntax(ValidationError),
    /// It is another file.
    Other,
    /// It is the manifest of kube-apiserver, and names the key file.
    Manifest(String),
    /// Something in it is wrong.
    Wrong {
        /// The line.
        line: usize,
        /// What.
        what: String,
    },
}

impl fmt::Display for KeyFileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyFileError::NotText => f.write_str("it is not text"),
            KeyFileError::Syntax(refusal) => refusal.fmt(f),
            KeyFileError::Other => f.write_str(
                "it is no EncryptionConfiguration of kube-apiserver, and no machine configuration \
                 of Talos with a key",
            ),
            KeyFileError::Manifest(path) => write!(
                f,
                "it is the manifest of kube-apiserver, and names the key file: {path}"
            ),
            KeyFileError::Wrong { line, what } => write!(f, "line {line}: {what}"),
        }
    }
}

impl std::error::Error for KeyFileError {}

type Result<T> = std::result::Result<T, KeyFileError>;

fn wrong<T>(node: &Node, what: impl Into<String>) -> Result<T> {
    let (line, what) = (node.line, what.into());
    Err(KeyFileError::Wrong { line, what })
}

impl EncryptionKeys {
    /// The keys in a file.
    ///
    /// # Errors
    /// Why it gives none.
    pub fn read(file: &[u8]) -> Result<EncryptionKeys> {
        let text = text(file).ok_or(KeyFileError::NotText)?;
        if let Some((_, path)) = text.split_once(FLAG) {
            let path = path.lines().next().unwrap_or_default();
            let path = path.trim_end_matches(['"', '\'', ',', ' ']);
            return Err(KeyFileError::Manifest(path.to_owned()));
        }
        let (mut keys, mut broken) = (EncryptionKeys::default(), None);
        let mut is_found = false;
        for (line, document) in documents(&text) {
            let node = match read_object(document) {
                Ok(node) => node,
                Err(mut refusal) => {
                    refusal.line += line;
                    broken = broken.or(Some(KeyFileError::Syntax(refusal)));
                    continue;
                }
            };
            let found = entries(&node).map_err(|e| moved(e, line))?;
            is_found |= found.is_some();
            keys.add(EncryptionKeys::new(found.unwrap_or_default()));
        }
        match (is_found, broken) {
            (true, _) => Ok(keys),
            (false, Some(e)) => Err(e),
            (false, None) => Err(KeyFileError::Other),
        }
    }
}

/// The error with the line of the file, where the document starts after `before` lines.
fn moved(e: KeyFileError, before: usize) -> KeyFileError {
    match e {
        KeyFileError::Wrong { line, what } => {
            let line = line + before;
            KeyFileError::Wrong { line, what }
        }
        e => e,
    }
}

/// The text of a file, as editors save it.
fn text(file: &[u8]) -> Option<String> {
    let units = |of: fn([u8; 2]) -> u16| {
        let pairs = file.get(2..).unwrap_or_default().chunks_exact(2);
        let units: Vec<u16> = pairs.map(|pair| of([pair[0], pair[1]])).collect();
        String::from_utf16(&units).ok()
    };
    match file {
        [0xff, 0xfe, ..] => units(u16::from_le_bytes),
        [0xfe, 0xff, ..] => units(u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        _ => String::from_utf8(file.to_vec()).ok(),
    }
}

/// The documents in a file of YAML, and the number of lines before each. A line that starts with
/// three dashes divides them, wherever it stands.
fn documents(text: &str) -> Vec<(usize, &str)> {
    let mut documents = Vec::new();
    let (mut start, mut at, mut before) = (0, 0, 0);
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let is_divided = line
            .strip_prefix("---")
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        if is_divided {
            documents.push((before, text.get(start..at).unwrap_or_default()));
            (start, before) = (at, number);
        }
        at += line.len();
    }
    documents.push((before, text.get(start..).unwrap_or_default()));
    let has_content = |line: &str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#') && line != "---"
    };
    documents.retain(|(_, document)| document.lines().any(has_content));
    documents
}

/// What a document says of keys; `None` if it is about something else.
fn entries(document: &Node) -> Result<Option<Vec<ResourceConfig>>> {
    let kind = document.get("kind").and_then(Node::as_text);
    match (kind, document.get("config")) {
        (Some("EncryptionConfiguration" | "EncryptionConfig"), _) => {
            return configuration(document).map(Some);
        }
        (Some("KubeEtcdEncryptionConfig"), Some(config)) => return configuration(config).map(Some),
        _ => {}
    }
    let ways = ["cluster", "secrets"]
        .into_iter()
        .filter_map(|name| document.get(name));
    let ways = ways.map(of_talos).collect::<Result<Vec<_>>>()?.concat();
    Ok((!ways.is_empty()).then(|| {
        let resources = vec!["secrets".to_owned()];
        vec![ResourceConfig { resources, ways }]
    }))
}

/// The ways of Talos, from its secrets. They have these names and this order there.
fn of_talos(keyring: &Node) -> Result<Vec<ProviderConfig>> {
    let mut ways = Vec::new();
    for (provider, secret, name) in [
        (Provider::SecretBox, "secretboxEncryptionSecret", "key2"),
        (Provider::AesCbc, "aescbcEncryptionSecret", "key1"),
    ] {
        let members = keyring.members().unwrap_or_default().iter();
        let found = members.filter(|member| member.name.eq_ignore_ascii_case(secret));
        for member in found.filter(|member| member.node.as_text() != Some("")) {
            let name = name.to_owned();
            let secret = read_secret(provider, &member.node)?;
            ways.push(ProviderConfig::Key(EncryptionKey {
                provider,
                name,
                secret,
            }));
        }
    }
    if !ways.is_empty() {
        ways.push(ProviderConfig::Identity);
    }
    Ok(ways)
}

/// The items of a list in `node`; none if there is no such member.
fn items<'n>(node: &'n Node, name: &str) -> Result<&'n [Node]> {
    match node.get(name).map(|list| (list, &list.value)) {
        None => Ok(&[]),
        Some((_, Value::List(items))) => Ok(items),
        Some((list, _)) => wrong(list, format!("{name} must be a list")),
    }
}

fn configuration(node: &Node) -> Result<Vec<ResourceConfig>> {
    let mut entries = Vec::new();
    for entry in items(node, "resources")? {
        let resources = items(entry, "resources")?.iter();
        let resources = resources
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect();
        let mut ways = Vec::new();
        for provider in items(entry, "providers")? {
            for member in provider.members().unwrap_or_default() {
                way(&member.name, &member.node, &mut ways)?;
            }
        }
        entries.push(ResourceConfig { resources, ways });
    }
    if entries.is_empty() {
        return wrong(node, "it lists no resources");
    }
    Ok(entries)
}

/// Adds the ways of the provider called `name`.
fn way(name: &str, node: &Node, ways: &mut Vec<ProviderConfig>) -> Result<()> {
    let provider = Provider::ALL.into_iter().find(|known| known.name() == name);
    let Some(provider) = provider else {
        let plugin = node.get("name").and_then(Node::as_text).unwrap_or_default();
        ways.push(match name {
            "identity" => ProviderConfig::Identity,
            "kms" => ProviderConfig::Plugin(plugin.to_owned()),
            _ => return wrong(node, format!("there is no provider {name:?}")),
        });
        return Ok(());
    };
    for key in items(node, "keys")? {
        let (Some(name), Some(secret)) = (key.get("name"), key.get("secret")) else {
            return wrong(key, "a key must have a name and a secret");
        };
        let secret = read_secret(provider, secret)?;
        let Some(name) = name.as_text().map(str::to_owned) else {
            return wrong(name, "the name of a key must be text");
        };
        ways.push(ProviderConfig::Key(EncryptionKey {
            provider,
            name,
            secret,
        }));
    }
    Ok(())
}

fn read_secret(provider: Provider, node: &Node) -> Result<Vec<u8>> {
    let text = node.as_text().unwrap_or_default();
    let text: String = text.split_whitespace().collect();
    let Ok(secret) = BASE64.decode(&text) else {
        return wrong(node, "the secret is not base64");
    };
    let lengths = provider.secret_lengths();
    if !lengths.contains(&secret.len()) {
        let lengths: Vec<String> = lengths.iter().map(usize::to_string).collect();
        let what = format!(
            "the secret has {} bytes; one of {} has {}",
            secret.len(),
            provider.name(),
            lengths.join(" or ")
        );
        return wrong(node, what);
    }
    Ok(secret)
}

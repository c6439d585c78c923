//! Parses the files that hold a cluster's encryption keys.
//!
//! | owner | file |
//! | --- | --- |
//! | kube-apiserver | `EncryptionConfiguration` (formerly `EncryptionConfig`), YAML or JSON |
//! | Talos | the machine configuration: a secret for each provider, or `KubeEtcdEncryptionConfig` |
//! | talosctl | `secrets.yaml`, from which machine configurations are generated |

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::cipher::Provider;
use super::keyring::{EncryptionKey, EncryptionKeys, ProviderConfig, ResourceConfig};
use crate::k8s::display::read as read_object;
use crate::value::encoding;
use crate::value::object::{Node, ValidationError, Value};

/// The flag of kube-apiserver that names its key file.
const FLAG: &str = "--encryption-provider-config=";
/// Base64 with optional padding, which is easily lost when a secret is copied by hand.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The reason why no keys can be read from a file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyFileError {
    /// The file is not text.
    #[error("it is not text")]
    NotText,
    /// The file is neither YAML nor JSON.
    #[error("{0}")]
    Syntax(ValidationError),
    /// The file is not a key file.
    #[error("it is not an EncryptionConfiguration, nor a Talos configuration with a key")]
    Other,
    /// The file is the manifest of kube-apiserver, which names this key file.
    #[error("it is the manifest of kube-apiserver, and names the key file: {0}")]
    Manifest(String),
    /// An entry is invalid.
    #[error("line {line}: {what}")]
    Invalid {
        /// The line.
        line: usize,
        /// The reason.
        what: String,
    },
}

type Result<T> = std::result::Result<T, KeyFileError>;

fn invalid<T>(node: &Node, what: impl Into<String>) -> Result<T> {
    Err(KeyFileError::Invalid { line: node.line, what: what.into() })
}

impl EncryptionKeys {
    /// Reads the keys from a key file.
    pub fn read(file: &[u8]) -> Result<EncryptionKeys> {
        let text = encoding::decode(file).ok_or(KeyFileError::NotText)?;
        let mut keys = EncryptionKeys::default();
        let mut syntax_error = None;
        let mut has_configuration = false;
        for (lines_before, document) in split_documents(&text) {
            let node = match read_object(document) {
                Ok(node) => node,
                Err(mut error) => {
                    error.line += lines_before;
                    syntax_error = syntax_error.or(Some(KeyFileError::Syntax(error)));
                    continue;
                }
            };
            if let Some(entries) =
                read_entries(&node).map_err(|e| with_file_line(e, lines_before))?
            {
                has_configuration = true;
                keys.add(EncryptionKeys::new(entries));
            }
        }
        if !has_configuration {
            let manifest = key_file_named_in(&text).map(KeyFileError::Manifest);
            return Err(manifest.or(syntax_error).unwrap_or(KeyFileError::Other));
        }
        Ok(keys)
    }
}

/// Returns the argument of [`FLAG`] in `text`, outside of comments.
fn key_file_named_in(text: &str) -> Option<String> {
    let mut lines = text.lines().filter_map(|line| line.split('#').next());
    let (_, path) = lines.find_map(|line| line.split_once(FLAG))?;
    Some(path.trim_end_matches(['"', '\'', ',', ' ']).to_owned())
}

/// Makes the line of an error relative to the file, in which `before` lines precede the document.
fn with_file_line(e: KeyFileError, before: usize) -> KeyFileError {
    match e {
        KeyFileError::Invalid { line, what } => {
            let line = line + before;
            KeyFileError::Invalid { line, what }
        }
        e => e,
    }
}

/// Splits a YAML file into documents, each with the number of lines before it. Every `---` line is
/// a separator, whatever its context.
fn split_documents(text: &str) -> Vec<(usize, &str)> {
    let mut documents = Vec::new();
    // The offset of the current document, and the number of lines before it.
    let mut start = 0;
    let mut lines_before = 0;
    let mut line_start = 0;
    for (number, line) in text.split_inclusive('\n').enumerate() {
        let is_separator = line
            .strip_prefix("---")
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(char::is_whitespace));
        if is_separator {
            documents.push((lines_before, text.get(start..line_start).unwrap_or_default()));
            (start, lines_before) = (line_start, number);
        }
        line_start += line.len();
    }
    documents.push((lines_before, text.get(start..).unwrap_or_default()));
    let has_content = |line: &str| {
        let line = line.trim();
        !line.is_empty() && !line.starts_with('#') && line != "---"
    };
    documents.retain(|(_, document)| document.lines().any(has_content));
    documents
}

/// Reads the resource entries of a document. Returns `None` if it is not about encryption.
fn read_entries(document: &Node) -> Result<Option<Vec<ResourceConfig>>> {
    let kind = document.get("kind").and_then(Node::as_text);
    match (kind, document.get("config")) {
        (Some("EncryptionConfiguration" | "EncryptionConfig"), _) => {
            return read_configuration(document).map(Some);
        }
        (Some("KubeEtcdEncryptionConfig"), Some(config)) => {
            return read_configuration(config).map(Some);
        }
        _ => {}
    }

    let mut providers = Vec::new();
    for name in ["cluster", "secrets"] {
        if let Some(secrets) = document.get(name) {
            providers.extend(talos_providers(secrets)?);
        }
    }
    if providers.is_empty() {
        return Ok(None);
    }
    Ok(Some(vec![ResourceConfig { resources: vec!["secrets".to_owned()], providers }]))
}

/// Returns the providers that Talos configures for its secrets, with its key names and order.
fn talos_providers(secrets: &Node) -> Result<Vec<ProviderConfig>> {
    let mut providers = Vec::new();
    for (provider, field, name) in [
        (Provider::SecretBox, "secretboxEncryptionSecret", "key2"),
        (Provider::AesCbc, "aescbcEncryptionSecret", "key1"),
    ] {
        for member in secrets.members().unwrap_or_default() {
            if !member.name.eq_ignore_ascii_case(field) || member.node.as_text() == Some("") {
                continue;
            }
            let name = name.to_owned();
            let secret = read_secret(provider, &member.node)?;
            providers.push(ProviderConfig::Key(EncryptionKey { provider, name, secret }));
        }
    }
    if !providers.is_empty() {
        providers.push(ProviderConfig::Identity);
    }
    Ok(providers)
}

/// Returns the items of the list `name`, or an empty slice if the member is missing.
fn items<'n>(node: &'n Node, name: &str) -> Result<&'n [Node]> {
    let Some(list) = node.get(name) else {
        return Ok(&[]);
    };
    match &list.value {
        Value::List(items) => Ok(items),
        _ => invalid(list, format!("{name} must be a list")),
    }
}

fn read_configuration(node: &Node) -> Result<Vec<ResourceConfig>> {
    let mut entries = Vec::new();
    for entry in items(node, "resources")? {
        let resources = items(entry, "resources")?
            .iter()
            .filter_map(Node::as_text)
            .map(str::to_owned)
            .collect();
        let mut providers = Vec::new();
        for provider in items(entry, "providers")? {
            for member in provider.members().unwrap_or_default() {
                add_provider(&member.name, &member.node, &mut providers)?;
            }
        }
        entries.push(ResourceConfig { resources, providers });
    }
    if entries.is_empty() {
        return invalid(node, "it lists no resources");
    }
    Ok(entries)
}

/// Adds the provider `name`, with one entry for each of its keys.
fn add_provider(name: &str, node: &Node, providers: &mut Vec<ProviderConfig>) -> Result<()> {
    let provider = Provider::ALL.into_iter().find(|known| known.name() == name);
    let Some(provider) = provider else {
        match name {
            "identity" => providers.push(ProviderConfig::Identity),
            "kms" => providers.push(ProviderConfig::Plugin(node.text_at(&["name"]).to_owned())),
            _ => return invalid(node, format!("there is no provider {name:?}")),
        }
        return Ok(());
    };
    for key in items(node, "keys")? {
        let (Some(name), Some(secret)) = (key.get("name"), key.get("secret")) else {
            return invalid(key, "a key must have a name and a secret");
        };
        let secret = read_secret(provider, secret)?;
        let Some(name) = name.as_text().map(str::to_owned) else {
            return invalid(name, "the name of a key must be text");
        };
        providers.push(ProviderConfig::Key(EncryptionKey { provider, name, secret }));
    }
    Ok(())
}

fn read_secret(provider: Provider, node: &Node) -> Result<Vec<u8>> {
    let text: String = node.as_text().unwrap_or_default().split_whitespace().collect();
    let Ok(secret) = BASE64.decode(&text) else {
        return invalid(node, "the secret is not base64");
    };
    let lengths = provider.secret_lengths();
    if !lengths.contains(&secret.len()) {
        let lengths: Vec<String> = lengths.iter().map(usize::to_string).collect();
        let what = format!(
            "the secret has {} bytes; {} needs {}",
            secret.len(),
            provider.name(),
            lengths.join(" or ")
        );
        return invalid(node, what);
    }
    Ok(secret)
}

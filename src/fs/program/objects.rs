//! The text formats in which users read and edit an application's objects.

/// The format in which objects are shown. The discriminants are stored in journals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ObjectFormat {
    /// As YAML.
    #[default]
    Yaml = 0,
    /// As JSON, indented.
    Json = 1,
    /// As stored.
    Raw = 2,
    /// As YAML without server-set fields, to be applied to another cluster. Read-only.
    Apply = 3,
}

impl ObjectFormat {
    const ALL: [ObjectFormat; 4] = [
        ObjectFormat::Yaml,
        ObjectFormat::Json,
        ObjectFormat::Raw,
        ObjectFormat::Apply,
    ];

    /// Returns the name in `-o k8s=NAME`.
    pub fn name(self) -> &'static str {
        match self {
            ObjectFormat::Yaml => "yaml",
            ObjectFormat::Json => "json",
            ObjectFormat::Raw => "raw",
            ObjectFormat::Apply => "apply",
        }
    }

    /// Parses the name in `-o k8s=NAME`.
    pub fn of_name(name: &[u8]) -> Option<ObjectFormat> {
        Self::ALL
            .into_iter()
            .find(|format| format.name().as_bytes() == name)
    }

    /// Parses the number that a journal stores.
    pub fn of_number(number: u8) -> Option<ObjectFormat> {
        Self::ALL.into_iter().find(|&format| format as u8 == number)
    }
}

/// The effect of saved content on the stored value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Saved {
    /// The object is semantically unchanged, so the stored bytes are kept.
    Same,
    /// The object has changed and is stored as these bytes.
    Changed(Vec<u8>),
    /// The content is not an object, and is stored like the content of any other key.
    AsWritten,
}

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
    const ALL: [(ObjectFormat, &'static str); 4] = [
        (ObjectFormat::Yaml, "yaml"),
        (ObjectFormat::Json, "json"),
        (ObjectFormat::Raw, "raw"),
        (ObjectFormat::Apply, "apply"),
    ];

    /// Returns the name in `-o k8s=NAME`.
    pub fn name(self) -> &'static str {
        let known = ObjectFormat::ALL
            .iter()
            .find(|(objects, _)| *objects == self);
        known.map_or("", |(_, name)| name)
    }

    /// Parses the name in `-o k8s=NAME`.
    pub fn of_name(name: &[u8]) -> Option<ObjectFormat> {
        let mut all = ObjectFormat::ALL.iter();
        all.find(|(_, known)| known.as_bytes() == name)
            .map(|(objects, _)| *objects)
    }

    /// Parses the number that a journal stores.
    pub fn of_number(number: u8) -> Option<ObjectFormat> {
        let mut all = ObjectFormat::ALL.iter();
        all.find(|(known, _)| *known as u8 == number)
            .map(|(objects, _)| *objects)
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

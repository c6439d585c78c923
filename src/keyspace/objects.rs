//! Objects that a program stores in a form of its own, as text that people read and write.

/// How objects are shown. The numbers stand in journals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ObjectFormat {
    /// As YAML.
    #[default]
    Yaml = 0,
    /// As JSON, indented.
    Json = 1,
    /// As stored.
    Raw = 2,
    /// As YAML without what a server sets, to be applied to another cluster. Read-only.
    Apply = 3,
}

impl ObjectFormat {
    const ALL: [(ObjectFormat, &'static str); 4] = [
        (ObjectFormat::Yaml, "yaml"),
        (ObjectFormat::Json, "json"),
        (ObjectFormat::Raw, "raw"),
        (ObjectFormat::Apply, "apply"),
    ];

    /// The word for it in `-o k8s=WORD`.
    pub fn name(self) -> &'static str {
        let known = ObjectFormat::ALL
            .iter()
            .find(|(objects, _)| *objects == self);
        known.map_or("", |(_, name)| name)
    }

    /// What a word stands for.
    pub fn of_name(name: &[u8]) -> Option<ObjectFormat> {
        let mut all = ObjectFormat::ALL.iter();
        all.find(|(_, known)| known.as_bytes() == name)
            .map(|(objects, _)| *objects)
    }

    /// What a number in a journal stands for.
    pub fn of_number(number: u8) -> Option<ObjectFormat> {
        let mut all = ObjectFormat::ALL.iter();
        all.find(|(known, _)| *known as u8 == number)
            .map(|(objects, _)| *objects)
    }
}

/// What saved content means for the value that is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Saved {
    /// The object means what it meant: the stored bytes stay as they are.
    Same,
    /// The object has these bytes from now on.
    Changed(Vec<u8>),
    /// The content is no object: it is stored as the content of any key.
    AsWritten,
}

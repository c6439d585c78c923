//! The *model* of a value: the stored data that show whether a number belongs there as text or in
//! binary. The model is the old value. A new key has up to two models, which can disagree:
//!
//! - the value of the same key in a sibling bucket below the top level;
//! - two or more values of the bucket that are all decimals, or binary and of one length. With
//!   `--raw` or `load`, the bucket needs three such values.
//!
//! The model never changes the stored bytes. It only shows that the application would misread them.
//!
//! Numeric input gets these verdicts:
//!
//! | numeric input becomes | its model is | verdict |
//! | --- | --- | --- |
//! | text, with `--int` | a binary old value of at most 8 bytes | refused; `--force` stores the text |
//! | text | binary | unsafe |
//! | a number | text, or binary in another layout | unsafe |
//! | either | both a sibling bucket and its own bucket, and they disagree | a warning |
//! | text, with `--raw` or `load` | only a sibling bucket, and binary | a warning |
//! | either, with `--int` | missing | a warning for a decimal without a final newline |

use super::binary_number::{ByteOrder, NumberLayout};
use super::encoding::{is_text, to_plain_utf8};
use super::int;
use crate::host::text::plural::count;

/// The place of a model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModelPlace {
    /// The old value of the key.
    OldValue,
    /// The same key in a sibling bucket.
    SiblingBucket,
    /// The other values of the bucket.
    Bucket,
}

/// The representation that a model has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Model {
    /// Text.
    Text,
    /// Any other bytes.
    Binary {
        /// The length in bytes.
        len: usize,
        /// The likeliest layout, if a fixed-width number has that length.
        layout: Option<NumberLayout>,
    },
}

impl Model {
    /// Returns the model that one value is. An empty value is none.
    pub fn of_value(value: &[u8]) -> Option<Model> {
        if value.is_empty() {
            None
        } else if is_text(value) {
            Some(Model::Text)
        } else {
            Some(Model::Binary { len: value.len(), layout: NumberLayout::guess(value) })
        }
    }

    /// Returns the model on which the `values` of a bucket agree.
    pub fn of_bucket(values: &[&[u8]]) -> Option<Model> {
        let [first, _, ..] = values else {
            return None;
        };
        let decimals = values.iter().filter(|value| int::is_decimal(value.trim_ascii())).count();
        if decimals > 0 {
            return (decimals == values.len()).then_some(Model::Text);
        }
        let len = first.len();
        if values.iter().any(|value| value.len() != len) {
            return None;
        }
        // Some numbers are text by chance: the float 19.4 is `@3ffffff`.
        let binary = values.iter().filter(|value| !is_text(value)).count();
        (binary * 2 > values.len()).then(|| Model::Binary { len, layout: usual_layout(values) })
    }

    /// Returns the layout of a binary number.
    pub fn layout(self) -> Option<NumberLayout> {
        match self {
            Model::Text => None,
            Model::Binary { layout, .. } => layout,
        }
    }
}

fn usual_layout(values: &[&[u8]]) -> Option<NumberLayout> {
    // Zero, and any value by chance, reads as a big-endian integer. So another layout wins a tie.
    let (plain, others): (Vec<_>, Vec<_>) = values
        .iter()
        .filter_map(|value| NumberLayout::guess(value))
        .partition(|layout| !layout.is_float && layout.order == ByteOrder::BigEndian);
    if others.len() >= plain.len() { others.first().copied() } else { plain.first().copied() }
}

/// Returns `content` without surrounding white space, if it is a number as people type one: also
/// `100,000`, `1.5`, `1e6` or `0x1f`.
pub fn numeric_input(content: &[u8]) -> Option<String> {
    if content.len() > int::MAX_CONTENT {
        return None;
    }
    let converted = to_plain_utf8(content);
    let text = str::from_utf8(converted.as_deref().unwrap_or(content).trim_ascii()).ok()?;
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let is_grouped = unsigned.starts_with(|c: char| c.is_ascii_digit())
        && unsigned.chars().all(|c| c.is_ascii_digit() || ".,_' ".contains(c));
    let is_hex = unsigned.strip_prefix("0x").is_some_and(|it| u64::from_str_radix(it, 16).is_ok());
    let is_float = text.parse::<f64>().is_ok_and(f64::is_finite);
    (is_grouped || is_hex || is_float).then(|| text.to_owned())
}

/// The strength of the evidence against a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EvidenceStrength {
    /// A sibling bucket disagrees with the value's own bucket, or with raw input.
    Disputed,
    /// The model contradicts the value.
    Contradicts,
    /// `--int` has asked for a number, and text would replace one.
    Certain,
}

/// A value that is text where its model is binary, or the reverse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnlikeModel {
    /// The model.
    pub model: Model,
    /// The place of the model.
    pub place: ModelPlace,
    /// Decides between a warning, an unsafe edit and a refusal.
    pub evidence: EvidenceStrength,
    /// The input, if it is numeric.
    pub typed: Option<String>,
    /// The model is also valid gob.
    pub may_be_gob: bool,
    /// `--int` would have stored the number.
    pub needs_int: bool,
}

impl UnlikeModel {
    /// Describes the value `new`, which `model` contradicts.
    pub fn new(model: Model, place: ModelPlace, new: &[u8]) -> UnlikeModel {
        UnlikeModel {
            model,
            place,
            evidence: EvidenceStrength::Contradicts,
            typed: numeric_input(new),
            may_be_gob: false,
            needs_int: false,
        }
    }

    /// Returns the words for `.boltfs/pending`.
    pub fn short(&self) -> String {
        match (self.model, self.place) {
            (Model::Text, _) => "a number, but may be text".to_owned(),
            (Model::Binary { len, .. }, ModelPlace::OldValue) => {
                format!("no longer a {} of {}", self.noun(), count(len as u64, "byte"))
            }
            (Model::Binary { .. }, _) => format!("other values are {}s", self.noun()),
        }
    }

    /// Returns the sentence that follows the path of the value in a report.
    pub fn problem(&self) -> String {
        let Model::Binary { len, .. } = self.model else {
            let others = match self.place {
                ModelPlace::SiblingBucket => "this key is text in a sibling bucket",
                ModelPlace::OldValue | ModelPlace::Bucket => "the values of its bucket are text",
            };
            return format!("is stored as a number, but {others}");
        };
        let (noun, size) = (self.noun(), count(len as u64, "byte"));
        match self.place {
            ModelPlace::OldValue if self.evidence == EvidenceStrength::Certain => {
                format!("--int would store text over this {noun} of {size}")
            }
            ModelPlace::OldValue => format!("was a {noun} of {size} and is not any more"),
            ModelPlace::SiblingBucket => {
                format!("has another form than in a sibling bucket, where it is a {noun} of {size}")
            }
            ModelPlace::Bucket => format!("the other values in this bucket are {noun}s of {size}"),
        }
    }

    fn noun(&self) -> &'static str {
        if self.model.layout().is_some() { "binary number" } else { "binary value" }
    }
}

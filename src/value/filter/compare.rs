//! Rule 1, "types never decide a comparison".
//!
//! In jq, `null < 5`, `5 < "4"` and `5 != "5"` are all true. So a record without a time is older than
//! any date, and an ID from `--arg` differs from every stored one.

use jaq_core::ops::Cmp;
use jaq_json::Val;

use super::error::{FilterError, type_of};

/// The two sides of a comparison as the user has written them, as far as they are simple terms.
#[derive(Default)]
pub struct Operands {
    pub left: Option<String>,
    pub right: Option<String>,
}

/// Compares two values, unless only their types would decide.
pub fn compare(op: Cmp, left: &Val, right: &Val, written: &Operands) -> Result<bool, FilterError> {
    let is_decided_by_types = match op {
        Cmp::Eq | Cmp::Ne => spells(left, right) || spells(right, left),
        Cmp::Lt | Cmp::Le | Cmp::Gt | Cmp::Ge => type_of(left) != type_of(right),
    };
    if !is_decided_by_types {
        return Ok(op.run(left, right));
    }
    let (left_type, right_type) = (type_of(left), type_of(right));
    let what =
        format!("cannot compare {left_type} with {right_type}: {left} {} {right}", op.as_str());
    Err(FilterError::new(what).with_hint(advice(op, left, right, written)))
}

/// Returns true if `text` is a string that spells the number or boolean `other`.
fn spells(text: &Val, other: &Val) -> bool {
    match (text, other) {
        (Val::TStr(text), Val::Bool(other)) => **text == other.to_string(),
        (Val::TStr(text), Val::Num(other)) => {
            jaq_json::read::parse_single_num(text).is_some_and(|number| number == *other)
        }
        _ => false,
    }
}

fn advice(op: Cmp, left: &Val, right: &Val, written: &Operands) -> String {
    let sides = [(left, written.left.as_deref()), (right, written.right.as_deref())];
    if let Some((_, missing)) = sides.iter().find(|(value, _)| **value == Val::Null) {
        let (Some(missing), Some(left), Some(right)) = (missing, &written.left, &written.right)
        else {
            return "test for null first, as in .a != null and .a < 5, or give a default, as in \
                    (.a // 0) < 5"
                .to_owned();
        };
        let default = sides.iter().find_map(|(value, _)| match value {
            Val::TStr(_) => Some("\"\""),
            _ => None,
        });
        return format!(
            "to leave out such records, write {missing} != null and {left} {} {right}; for a \
             default, write ({missing} // {})",
            op.as_str(),
            default.unwrap_or("0")
        );
    }
    let string = sides.iter().find(|(value, _)| matches!(value, Val::TStr(_)));
    match string.and_then(|(_, written)| *written) {
        Some(variable) if variable.starts_with('$') && !matches!(variable, "$key" | "$path") => {
            format!(
                "--arg passes a string; for a number or a boolean, pass {variable} with --argjson"
            )
        }
        _ => "give both sides one type, as with tonumber, tostring or \
              (\"2025-03-01T00:00:00Z\" | fromdate)"
            .to_owned(),
    }
}

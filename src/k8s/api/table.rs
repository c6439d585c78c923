//! The columns and cells of a `Table`, the form in which kubectl asks for the objects that it
//! prints.

use jiff::Timestamp;
use serde_json::{Value as Json, json};

use super::built_in_columns::{self, Column, Row, WIDE};
use super::json_path::JsonPath;
use crate::k8s::columns::age;
use crate::value::object::{Node, Value, json};

/// The columns of one resource.
#[derive(Debug, Clone)]
pub struct Columns(Vec<TableColumn>);

#[derive(Debug, Clone)]
enum TableColumn {
    BuiltIn(Column),
    /// An entry of a CRD's `additionalPrinterColumns`, and its path if that is supported.
    Printer(Node, Option<JsonPath>),
}

impl Columns {
    /// Returns the columns of a built-in kind. An uncommon kind has only name and age.
    pub fn built_in(kind: &str) -> Columns {
        let columns = built_in_columns::for_kind(kind).into_iter();
        Columns(columns.map(TableColumn::BuiltIn).collect())
    }

    /// Returns the columns of a custom resource with these `additionalPrinterColumns`.
    pub fn custom(printer_columns: &[Node]) -> Columns {
        let mut columns = vec![TableColumn::BuiltIn(built_in_columns::NAME)];
        if printer_columns.is_empty() {
            columns.push(TableColumn::BuiltIn(built_in_columns::AGE));
        }
        columns.extend(printer_columns.iter().map(|column| {
            TableColumn::Printer(column.clone(), JsonPath::parse(column.text_at(&["jsonPath"])))
        }));
        Columns(columns)
    }

    /// Returns the `columnDefinitions` of the table.
    pub fn definitions(&self) -> Json {
        let definitions = self.0.iter().map(|column| match column {
            TableColumn::BuiltIn((name, _)) => {
                let priority = u8::from(name.ends_with(WIDE));
                let name = name.trim_end_matches(WIDE);
                let format = if name == "Name" { "name" } else { "" };
                json!({"name": name, "type": "string", "format": format, "description": "",
                       "priority": priority})
            }
            TableColumn::Printer(column, _) => {
                let text = |name| column.text_at(&[name]);
                let priority = column.get("priority").and_then(number);
                json!({"name": text("name"), "type": text("type"), "format": text("format"),
                       "description": text("description"),
                       "priority": priority.and_then(|number| number.as_i64()).unwrap_or(0)})
            }
        });
        definitions.collect()
    }

    /// Returns the `cells` of the row of `object`. Ages are counted up to `now`.
    pub fn cells(&self, object: &Node, now: Timestamp) -> Json {
        let cells = self.0.iter().map(|column| match column {
            TableColumn::BuiltIn((_, cell)) => cell(&Row { object, now }).into(),
            TableColumn::Printer(_, None) => "<unsupported JSONPath>".into(),
            TableColumn::Printer(column, Some(path)) => {
                let cell = |value| printer_cell(column.text_at(&["type"]), value, now);
                path.first(object).and_then(cell).unwrap_or_default()
            }
        });
        cells.collect()
    }
}

/// Returns the cell of a printer column, or `None` if `value` does not have the column's type.
fn printer_cell(column_type: &str, value: &Node, now: Timestamp) -> Option<Json> {
    match (column_type, &value.value) {
        (_, Value::Null) => None,
        ("string", Value::Text(text)) => Some(text.as_str().into()),
        ("string", _) => {
            let mut text = String::new();
            json::write(&mut text, value);
            Some(text.into())
        }
        ("integer", _) => {
            let number = number(value)?;
            let truncated = || number.as_f64().map(|float| float as i64);
            number.as_i64().or_else(truncated).map(Json::from)
        }
        ("number", _) => number(value).map(Json::Number),
        ("boolean", Value::Bool(value)) => Some((*value).into()),
        ("date", Value::Text(time)) => Some(match time.parse::<Timestamp>() {
            // A time less than two seconds ahead is clock skew, and counts as now.
            Ok(parsed) if parsed.duration_since(now).as_secs() < 2 => age(time, now).into(),
            _ => "<invalid>".into(),
        }),
        _ => None,
    }
}

fn number(node: &Node) -> Option<serde_json::Number> {
    match &node.value {
        Value::Number(number) => number.parse().ok(),
        _ => None,
    }
}

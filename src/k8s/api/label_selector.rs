//! Label selectors, as in `kubectl get -l 'app=web,tier in (a,b),!canary'`.

use crate::value::object::Node;

/// The characters that end a label key or value.
const SYMBOLS: [char; 7] = ['=', '!', '<', '>', '(', ')', ','];

/// A parsed label selector. An object matches if it meets all requirements.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LabelSelector(Vec<(String, Requirement)>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Requirement {
    Exists,
    Absent,
    In(Vec<String>),
    /// Also met by an object without the label.
    NotIn(Vec<String>),
    Greater(i64),
    Less(i64),
}

/// A syntax error in a label selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid label selector: expected {expected} at {rest:?}")]
pub struct LabelSelectorError {
    expected: &'static str,
    rest: String,
}

impl LabelSelector {
    /// Parses a selector. An empty one matches every object.
    ///
    /// # Errors
    /// The text is not a label selector.
    pub fn parse(text: &str) -> Result<LabelSelector, LabelSelectorError> {
        let mut parser = Parser { rest: text.trim() };
        let mut requirements = Vec::new();
        while !parser.rest.is_empty() {
            if !requirements.is_empty() && !parser.consume(",") {
                return Err(parser.expected("a comma"));
            }
            requirements.push(parser.parse_requirement()?);
        }
        Ok(LabelSelector(requirements))
    }

    /// Returns true if the labels of `object` meet all requirements.
    pub fn matches(&self, object: &Node) -> bool {
        self.0.iter().all(|(key, requirement)| {
            let label = object
                .at(&["metadata", "labels", key])
                .and_then(Node::as_text);
            let is_in = |values: &[String]| values.iter().any(|value| Some(&**value) == label);
            let number = || label?.parse::<i64>().ok();
            match requirement {
                Requirement::Exists => label.is_some(),
                Requirement::Absent => label.is_none(),
                Requirement::In(values) => is_in(values),
                Requirement::NotIn(values) => !is_in(values),
                Requirement::Greater(bound) => number().is_some_and(|number| number > *bound),
                Requirement::Less(bound) => number().is_some_and(|number| number < *bound),
            }
        })
    }
}

/// A parser of one selector.
struct Parser<'a> {
    /// The unparsed text, without leading white space.
    rest: &'a str,
}

impl Parser<'_> {
    fn parse_requirement(&mut self) -> Result<(String, Requirement), LabelSelectorError> {
        let is_negated = self.consume("!");
        let key = self.parse_word()?;
        if key.is_empty() {
            return Err(self.expected("a label key"));
        }
        let requirement = if is_negated {
            Requirement::Absent
        } else if self.rest.is_empty() || self.rest.starts_with(',') {
            Requirement::Exists
        } else if self.consume("==") || self.consume("=") {
            Requirement::In(vec![self.parse_word()?])
        } else if self.consume("!=") {
            Requirement::NotIn(vec![self.parse_word()?])
        } else if self.consume(">") {
            Requirement::Greater(self.parse_number()?)
        } else if self.consume("<") {
            Requirement::Less(self.parse_number()?)
        } else if self.consume("in") {
            Requirement::In(self.parse_set()?)
        } else if self.consume("notin") {
            Requirement::NotIn(self.parse_set()?)
        } else {
            return Err(self.expected("one of =, !=, in, notin, < and >"));
        };
        Ok((key, requirement))
    }

    /// Parses `(a, b)`. As in Kubernetes, `()` holds the empty value.
    fn parse_set(&mut self) -> Result<Vec<String>, LabelSelectorError> {
        if !self.consume("(") {
            return Err(self.expected("an opening parenthesis"));
        }
        let mut values = vec![self.parse_word()?];
        while self.consume(",") {
            values.push(self.parse_word()?);
        }
        if self.consume(")") {
            Ok(values)
        } else {
            Err(self.expected("a comma or a closing parenthesis"))
        }
    }

    fn parse_number(&mut self) -> Result<i64, LabelSelectorError> {
        let before = Parser { rest: self.rest };
        self.parse_word()?
            .parse()
            .map_err(|_| before.expected("an integer"))
    }

    /// Parses a key or a value, which may be empty.
    fn parse_word(&mut self) -> Result<String, LabelSelectorError> {
        let end = self
            .rest
            .find(|c: char| c.is_whitespace() || SYMBOLS.contains(&c));
        let (word, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        if !word
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c))
        {
            return Err(self.expected("letters, digits, '-', '_', '.' or '/'"));
        }
        self.rest = rest.trim_start();
        Ok(word.to_owned())
    }

    /// Consumes `token` if it comes next, and returns true if it did.
    fn consume(&mut self, token: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(token) else {
            return false;
        };
        self.rest = rest.trim_start();
        true
    }

    fn expected(&self, expected: &'static str) -> LabelSelectorError {
        let rest = self.rest.to_owned();
        LabelSelectorError { expected, rest }
    }
}

//! Turns the operators and lookups of a user's filter into calls of the natives and the prelude, and
//! collects the facts that the four rules need.

use std::mem;

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{self, BinaryOp, Pattern};
use jaq_core::ops::{Cmp, Math};
use jaq_core::path::{Opt, Part, Path};

use super::compare::Operands;
use super::error::FilterError;
use super::names::{Name, member_path};

/// A term of a filter. Its text is never freed, so that a name becomes a value without a copy.
pub type Term = parse::Term<&'static str>;

/// The functions that answer a question about a string.
const STRING_PREDICATES: [&str; 6] = ["startswith", "endswith", "contains", "inside", "test", "IN"];

/// The role of a term.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Value,
    /// The left side of an assignment, where a new name is no mistake.
    Target,
    /// The term is tested for truth.
    Condition,
}

/// The facts about one filter.
pub struct Rewrite {
    pub names: Vec<Name>,
    /// The first entry is for the comparisons of the prelude.
    pub comparisons: Vec<Operands>,
    /// The member names on the left sides of assignments, and in constructed objects.
    pub assigned: Vec<&'static str>,
    /// The simple paths on the left side of `=`, each with whether the right side is `null`.
    /// `{a: null}` counts as `.a = null`.
    pub set_paths: Vec<(String, bool)>,
    /// The functions that the filter calls, and the variables that it reads.
    mentioned: Vec<&'static str>,
    /// The functions that the filter defines, and their parameters.
    defined: Vec<&'static str>,
    /// The first assignment whose result is tested for truth.
    misplaced_assignment: Option<FilterError>,
    /// The conditions of the filter may take a binary `$key` for text.
    checks_key: bool,
}

impl Rewrite {
    /// Rewrites `filter`. With `checks_key`, its conditions can run with each form of a binary `$key`.
    ///
    /// # Errors
    /// The filter breaks rule 4, or calls an internal function.
    pub fn of(filter: &mut Term, checks_key: bool) -> Result<Rewrite, FilterError> {
        let mut rewrite = Rewrite {
            names: Vec::new(),
            comparisons: vec![Operands::default()],
            assigned: Vec::new(),
            set_paths: Vec::new(),
            mentioned: Vec::new(),
            defined: Vec::new(),
            misplaced_assignment: None,
            checks_key,
        };
        rewrite.term(filter, Role::Value);
        if let Some(error) = rewrite.misplaced_assignment {
            return Err(error);
        }
        let is_internal = |name: &&&str| name.starts_with('_') && !rewrite.defined.contains(name);
        if let Some(name) = rewrite.mentioned.iter().find(is_internal) {
            return Err(FilterError::new(format!("{name} is not defined")));
        }
        Ok(rewrite)
    }

    /// Returns true if the filter calls one of these functions, or reads one of these variables.
    pub fn mentions(&self, names: &[&str]) -> bool {
        self.mentioned.iter().any(|name| names.contains(name))
    }

    /// Makes the rewritten `term` a condition in the sense of [`super::key_forms`].
    pub fn mark_as_condition(&self, term: &mut Term) {
        if self.checks_key {
            *term = call("_condition", [mem::take(term)]);
        }
    }

    fn condition(&mut self, term: &mut Term) {
        self.term(term, Role::Condition);
        self.mark_as_condition(term);
    }

    fn values<'t>(&mut self, terms: impl IntoIterator<Item = &'t mut Term>) {
        for term in terms {
            self.term(term, Role::Value);
        }
    }

    fn term(&mut self, term: &mut Term, role: Role) {
        match term {
            Term::Id | Term::Recurse | Term::Break(_) => {}
            Term::Num(digits) => *digits = without_exponent(digits),
            Term::Var(name) => {
                self.mentioned.push(name);
                if self.checks_key && *name == "$key" {
                    pipe_into(term, call("_in_key_form", []));
                }
            }
            Term::Arr(items) => self.values(items.as_deref_mut()),
            Term::Neg(inner) => self.term(inner, Role::Value),
            Term::Label(_, inner) => self.term(inner, role),
            Term::Str(format, parts) => {
                for part in parts {
                    if let StrPart::Term(inner) = part {
                        self.term(inner, Role::Value);
                        if format.is_none() {
                            pipe_into(inner, call("_to_string", []));
                        }
                    }
                }
            }
            Term::Obj(members) => {
                members.iter_mut().for_each(|(name, value)| self.member(name, value));
            }
            Term::Fold(_, source, pattern, steps) => {
                self.pattern(pattern);
                self.values([&mut **source].into_iter().chain(steps));
            }
            Term::TryCatch(body, handler) => {
                self.term(body, role);
                self.values(handler.as_deref_mut());
            }
            Term::IfThenElse(branches, otherwise) => {
                for (condition, then) in branches {
                    self.condition(condition);
                    self.term(then, role);
                }
                if let Some(otherwise) = otherwise {
                    self.term(otherwise, role);
                }
            }
            Term::Def(definitions, body) => {
                for definition in definitions {
                    self.defined.push(definition.name);
                    self.defined.extend(&definition.args);
                    self.term(&mut definition.body, Role::Value);
                }
                self.term(body, role);
            }
            Term::Call(name, arguments) => *term = self.call(name, mem::take(arguments)),
            Term::Path(start, path) => {
                *term = self.path(mem::take(start), mem::take(&mut path.0), role)
            }
            Term::BinOp(left, op, right) => {
                *term = self.operation(mem::take(left), op.clone(), mem::take(right), role);
            }
        }
    }

    fn member(&mut self, name: &mut Term, value: &mut Option<Term>) {
        let is_literal = literal(name).is_some();
        self.assigned.extend(literal(name));
        // As in an assignment, this null is no consent to store others.
        if let (Some(name), Some(Term::Call("null", _))) = (literal(name), &value) {
            return self.set_paths.push((member_path(name), true));
        }
        if is_literal && value.is_none() {
            let path = Path(vec![(Part::Index(name.clone()), Opt::Essential)]);
            *value = Some(Term::Path(Term::Id.into(), path));
        }
        self.term(name, Role::Value);
        if let Some(value) = value {
            self.term(value, Role::Value);
            if !is_literal {
                pipe_into(name, call("_name", []));
            }
        }
    }

    fn pattern(&mut self, pattern: &mut Pattern<&'static str>) {
        match pattern {
            Pattern::Var(_) => {}
            Pattern::Arr(items) => items.iter_mut().for_each(|item| self.pattern(item)),
            Pattern::Obj(members) => {
                for (name, inner) in members {
                    self.term(name, Role::Value);
                    self.pattern(inner);
                }
            }
        }
    }

    fn call(&mut self, name: &'static str, mut arguments: Vec<Term>) -> Term {
        self.mentioned.push(name);
        match (name, &mut arguments[..]) {
            ("select" | "any" | "all", [sources @ .., condition]) => {
                self.values(sources);
                self.condition(condition);
            }
            ("has", [member]) if !self.defined.contains(&name) => match literal(member) {
                Some(member) => return call("_has_member", [self.name(member, Role::Value)]),
                None => self.term(member, Role::Value),
            },
            (_, arguments) => self.values(arguments),
        }
        let mut term = Term::Call(name, arguments);
        if STRING_PREDICATES.contains(&name) && !self.defined.contains(&name) {
            self.mark_as_condition(&mut term);
        }
        term
    }

    /// Returns the position of the member name `text` in the table, as an argument.
    fn name(&mut self, text: &'static str, role: Role) -> Term {
        let position = self.names.iter().position(|name| name.text == text).unwrap_or_else(|| {
            self.names.push(Name::new(text));
            self.names.len() - 1
        });
        if role == Role::Target {
            self.names[position].mark_as_known();
            self.assigned.push(text);
        }
        number(position)
    }

    fn path(&mut self, mut whole: Term, parts: Vec<(Part<Term>, Opt)>, role: Role) -> Term {
        let role = if role == Role::Target { role } else { Role::Value };
        self.term(&mut whole, role);
        for (part, opt) in parts {
            match part {
                Part::Index(mut index) => match (literal(&index), opt) {
                    (Some(name), Opt::Essential) => {
                        pipe_into(&mut whole, call("_member", [self.name(name, role)]));
                    }
                    _ => {
                        self.term(&mut index, Role::Value);
                        let lookup =
                            if matches!(opt, Opt::Essential) { "_lookup" } else { "_try_lookup" };
                        whole = call(lookup, [whole, index]);
                    }
                },
                Part::Range(mut from, mut to) => {
                    self.values(from.iter_mut().chain(&mut to));
                    whole = Term::Path(whole.into(), Path(vec![(Part::Range(from, to), opt)]));
                }
            }
        }
        whole
    }

    fn operation(
        &mut self,
        mut left: Term,
        mut op: BinaryOp<&'static str>,
        mut right: Term,
        role: Role,
    ) -> Term {
        let written = Operands { left: simple_text(&left), right: simple_text(&right) };
        let (left_role, right_role) = match &mut op {
            BinaryOp::Pipe(Some(pattern)) => {
                self.pattern(pattern);
                (Role::Value, role)
            }
            BinaryOp::Pipe(None) if matches!(right, Term::Call("not", _)) => {
                (Role::Condition, role)
            }
            BinaryOp::Pipe(None) if role == Role::Condition => (Role::Value, role),
            BinaryOp::Pipe(None) | BinaryOp::Comma | BinaryOp::Alt => (role, role),
            BinaryOp::And | BinaryOp::Or => (Role::Condition, Role::Condition),
            BinaryOp::Math(_) | BinaryOp::Cmp(_) => (Role::Value, Role::Value),
            _ => (Role::Target, Role::Value),
        };
        if self.misplaced_assignment.is_none() {
            self.misplaced_assignment = misplaced_assignment(&left, &op, role);
        }
        // A null that is only compared, or is assigned to one path, is no consent to store others.
        let mut has_bound_null = matches!(op, BinaryOp::Cmp(_));
        if let (BinaryOp::Assign, Some(path)) = (&op, &written.left) {
            has_bound_null = matches!(right, Term::Call("null", _));
            self.set_paths.push((path.clone(), has_bound_null));
        }
        for (side, role) in [(&mut left, left_role), (&mut right, right_role)] {
            if !(has_bound_null && matches!(side, Term::Call("null", _))) {
                self.term(side, role);
            }
        }
        match op {
            BinaryOp::Assign => call("_assign", [left, right]),
            BinaryOp::Update => call("_update", [left, right]),
            BinaryOp::UpdateAlt => call("_update_default", [left, right]),
            BinaryOp::UpdateMath(op) => call(functions_of(op).1, [left, right]),
            BinaryOp::Math(op) => call(functions_of(op).0, [right, left]),
            BinaryOp::Cmp(op) => {
                self.comparisons.push(written);
                let position = number(self.comparisons.len() - 1);
                let mut comparison = call(comparison_of(op), [position, right, left]);
                self.mark_as_condition(&mut comparison);
                comparison
            }
            op => Term::BinOp(left.into(), op, right.into()),
        }
    }
}

/// Applies rule 4 to the operator `op`, which has this `role` and this `left` side.
fn misplaced_assignment(left: &Term, op: &BinaryOp<&str>, role: Role) -> Option<FilterError> {
    use BinaryOp::{Alt, Assign, Update, UpdateAlt, UpdateMath};
    let (what, hint) = match (left, op) {
        (_, Assign) if role == Role::Condition => {
            ("a condition has =, which assigns", "to compare, write ==")
        }
        (Term::BinOp(_, Assign | Update | UpdateMath(_) | UpdateAlt, _), Alt) => (
            "// applies to the whole assignment before it, so its default is never used",
            "add parentheses, as in .a = (.b // 0)",
        ),
        _ => return None,
    };
    Some(FilterError::new(what).with_hint(hint))
}

/// Returns the functions for an operator, and for its assignment such as `+=`.
fn functions_of(op: Math) -> (&'static str, &'static str) {
    match op {
        Math::Add => ("_add", "_update_add"),
        Math::Sub => ("_subtract", "_update_subtract"),
        Math::Mul => ("_multiply", "_update_multiply"),
        Math::Div => ("_divide", "_update_divide"),
        Math::Rem => ("_remainder", "_update_remainder"),
    }
}

fn comparison_of(op: Cmp) -> &'static str {
    match op {
        Cmp::Eq => "_equal",
        Cmp::Ne => "_unequal",
        Cmp::Lt => "_less",
        Cmp::Le => "_at_most",
        Cmp::Gt => "_greater",
        Cmp::Ge => "_at_least",
    }
}

fn call<const N: usize>(name: &'static str, arguments: [Term; N]) -> Term {
    Term::Call(name, arguments.into())
}

fn number(number: usize) -> Term {
    Term::Num(number.to_string().leak())
}

/// Replaces `term` by `term | next`.
fn pipe_into(term: &mut Term, next: Term) {
    *term = match mem::take(term) {
        Term::Id => next,
        first => Term::BinOp(first.into(), BinaryOp::Pipe(None), next.into()),
    };
}

/// Returns the text of a string without escapes and interpolations.
fn literal(term: &Term) -> Option<&'static str> {
    match term {
        Term::Str(None, parts) => match parts[..] {
            [StrPart::Str(text)] => Some(text),
            _ => None,
        },
        _ => None,
    }
}

/// Spells out a whole number such as `1e9`, so that it is an exact integer.
fn without_exponent(digits: &'static str) -> &'static str {
    match digits.parse::<f64>() {
        Ok(number) if digits.contains(['e', 'E']) && number.fract() == 0.0 && number < 1e21 => {
            number.to_string().leak()
        }
        _ => digits,
    }
}

/// Returns the text of a constant, a variable or a path of names, for a hint.
fn simple_text(term: &Term) -> Option<String> {
    match term {
        Term::Id => Some(".".to_owned()),
        Term::Num(text) | Term::Var(text) => Some((*text).to_owned()),
        Term::Str(..) => Some(format!("\"{}\"", literal(term)?)),
        Term::Path(start, path) => {
            let mut text = if let Term::Id = **start { String::new() } else { simple_text(start)? };
            for (part, _) in &path.0 {
                let Part::Index(index) = part else {
                    return None;
                };
                text.push_str(&member_path(literal(index)?));
            }
            Some(text)
        }
        _ => None,
    }
}

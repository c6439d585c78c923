//! The functions in Rust that the prelude and a rewritten filter call.
//!
//! An operator takes its right operand first, because jq varies the left one faster.

use jaq_core::box_iter::box_once;
use jaq_core::native::{Fun, bome, v};
use jaq_core::ops::{Cmp, Math};
use jaq_core::{Bind, Ctx, Cv, Native, ValT as _, ValXs};
use jaq_json::read::{parse_single, parse_single_num};
use jaq_json::{Error, Num, Rc, Val, ValR, ValX};
use jaq_std::ValT as _;

use super::arithmetic::{calculate, is_inexact};
use super::compare::compare;
use super::context::{Context, Kind};
use super::error::FilterError;
use super::names::Name;
use super::paths;
use super::regex::Search;
use super::write::{Style, write, write_text};
use crate::value::json::is_json;

/// Returns the functions, each with its name and its arguments.
pub fn natives() -> Vec<Fun<Kind>> {
    let filters = || [Bind::Fun(()), Bind::Fun(())].into();
    let member = Native::new(|mut cv| bome(member(pop_name(&mut cv.0), cv.0.data(), cv.1)));
    let member = member.with_paths(|(mut context, (value, path))| {
        let name = pop_name(&mut context);
        let member = self::member(name, context.data(), value);
        box_once(member.map(|member| (member, path.cons(name.value()))).map_err(Into::into))
    });
    let index = Native::new(|mut cv| bome(index(cv.1, cv.0.pop_var()).map(|(part, _)| part)));
    let index = index.with_paths(|(mut context, (value, path))| {
        let found = self::index(value, context.pop_var());
        box_once(found.map(|(part, step)| (part, path.cons(step))).map_err(Into::into))
    });
    vec![
        ("_member", v(1), member),
        ("_index", v(1), index),
        ("_has_member", v(1), Native::new(|cv| bome(has_member(cv)))),
        (
            "_has",
            v(1),
            Native::new(|mut cv| bome(paths::has(&cv.1, cv.0.pop_var()).map(Val::from))),
        ),
        ("_update", filters(), Native::new(|cv| box_once(update(cv)))),
        ("_delete", v(1), Native::new(|mut cv| bome(paths::delete(cv.1, &cv.0.pop_var())))),
        ("_add", v(2), Native::new(|cv| bome(math(Math::Add, cv)))),
        ("_subtract", v(2), Native::new(|cv| bome(math(Math::Sub, cv)))),
        ("_multiply", v(2), Native::new(|cv| bome(math(Math::Mul, cv)))),
        ("_divide", v(2), Native::new(|cv| bome(math(Math::Div, cv)))),
        ("_remainder", v(2), Native::new(|cv| bome(math(Math::Rem, cv)))),
        ("_equal", v(3), Native::new(|cv| bome(comparison(Cmp::Eq, cv)))),
        ("_unequal", v(3), Native::new(|cv| bome(comparison(Cmp::Ne, cv)))),
        ("_less", v(3), Native::new(|cv| bome(comparison(Cmp::Lt, cv)))),
        ("_at_most", v(3), Native::new(|cv| bome(comparison(Cmp::Le, cv)))),
        ("_greater", v(3), Native::new(|cv| bome(comparison(Cmp::Gt, cv)))),
        ("_at_least", v(3), Native::new(|cv| bome(comparison(Cmp::Ge, cv)))),
        ("_condition", [Bind::Fun(())].into(), Native::new(|cv| condition(cv))),
        ("_in_key_form", v(0), Native::new(|cv| bome(Ok(cv.0.data().in_key_form(cv.1))))),
        ("_is_inexact", v(0), Native::new(|cv| bome(Ok(is_inexact(&cv.1).into())))),
        ("_name", v(0), Native::new(|cv| bome(name(cv)))),
        ("_to_json", v(0), Native::new(|cv| bome(to_json(cv)))),
        ("_to_string", v(0), Native::new(|cv| bome(to_string(cv)))),
        ("_from_json", v(0), Native::new(|cv| bome(from_json(&cv.1)))),
        ("_to_number", v(0), Native::new(|cv| bome(to_number(cv.1)))),
        ("_regex_test", v(2), Native::new(|cv| bome(search(cv, Search::test)))),
        (
            "_regex_replace",
            vec![Bind::Fun(()), Bind::Var(()), Bind::Var(())].into(),
            Native::new(|cv| box_once(replace(cv))),
        ),
        // jaq builds `match`, `capture`, `scan` and `splits` on these two.
        ("matches", v(2), Native::new(|cv| bome(search(cv, Search::matches)))),
        ("split_", v(2), Native::new(|cv| bome(search(cv, Search::split)))),
    ]
}

/// Parses exactly one value of JSON. jaq's parser alone accepts more, and has no limit on the depth.
pub fn parse_json(text: &[u8]) -> Option<Val> {
    is_json(&[b"[", text, b"]"].concat()).then(|| parse_single(text).ok())?
}

/// Takes an argument that is the position of an entry in `table`.
fn pop_entry<'t, T>(context: &mut Ctx<'_, Kind>, table: &'t [T]) -> &'t T {
    let position = context.pop_var().as_isize().and_then(|position| usize::try_from(position).ok());
    &table[position.expect("a user's filter cannot call a name with an underscore")]
}

fn pop_name<'a>(context: &mut Ctx<'a, Kind>) -> &'a Name {
    let names = context.data().names;
    pop_entry(context, names)
}

fn member(name: &Name, context: &Context<'_>, value: Val) -> ValR {
    match value {
        Val::Obj(members) => Ok(name.look_up(&members, context.path).cloned().unwrap_or_default()),
        other => other.index(&name.value()),
    }
}

fn has_member((mut context, value): Cv<'_, Kind>) -> ValR {
    let name = pop_name(&mut context);
    match &value {
        Val::Obj(members) => Ok(name.look_up(members, context.data().path).is_some().into()),
        other => paths::has(other, name.value()).map(Val::from),
    }
}

/// Returns the part of `value` at `step`, and the step for its path.
fn index(value: Val, step: Val) -> Result<(Val, Val), Error> {
    let step = paths::checked_step(&value, step)?;
    Ok((value.index(&step)?, step))
}

/// Runs `TARGET |= CHANGE`.
fn update<'a>((mut context, root): Cv<'a, Kind>) -> ValX<'a> {
    let (change, change_context) = context.pop_fun();
    let (target, target_context) = context.pop_fun();
    let mut all_steps = Vec::new();
    for found in target.paths((target_context, (root.clone(), Default::default()))) {
        let mut steps: Vec<Val> = found?.1.iter().cloned().collect();
        steps.reverse();
        all_steps.push(steps);
    }
    // Rule 3. jq would delete each other item in `.items[] |= (select(.sku == "a") | .count = 1)`.
    let nothing = || {
        let hint =
            "select on the left, as in (.items[] | select(.n > 1) | .n) = 1; to delete, use del";
        let error = FilterError::new("the right side of |= gives nothing").with_hint(hint);
        Err(context.data().raise(error).into())
    };
    let change = |old| change.run((change_context.clone(), old)).next().unwrap_or_else(nothing);
    all_steps.iter().try_fold(root, |root, steps| paths::replace(root, steps, &change))
}

fn math(op: Math, (mut context, input): Cv<'_, Kind>) -> ValR {
    // With a second reference, `. + [$x]` would copy the array.
    drop(input);
    let left = context.pop_var();
    calculate(op, left, context.pop_var())
}

fn comparison(op: Cmp, (mut context, _): Cv<'_, Kind>) -> ValR {
    let data = *context.data();
    let [left, right] = [context.pop_var(), context.pop_var()].map(|side| data.in_key_form(side));
    let written = pop_entry(&mut context, data.comparisons);
    compare(op, &left, &right, written).map(Val::from).map_err(|error| data.raise(error))
}

/// Runs a condition, whose answer must not depend on the form of a binary key.
fn condition<'a>((mut context, input): Cv<'a, Kind>) -> ValXs<'a, Val> {
    let data = *context.data();
    let (condition, context) = context.pop_fun();
    let run = || condition.run((context.clone(), data.in_key_form(input.clone())));
    let Some(forms) = data.key_forms.as_ref().filter(|forms| !forms.is_in_condition()) else {
        return run();
    };
    match forms.run_condition(|| run().collect(), |error| data.raise(error).into()) {
        Ok(outputs) => Box::new(outputs.into_iter().map(Ok)),
        Err(exception) => box_once(Err(exception)),
    }
}

/// Verifies the computed name of a member.
fn name((context, value): Cv<'_, Kind>) -> ValR {
    if value.is_utf8_str() {
        return Ok(value);
    }
    let error = FilterError::new(format!("{value} cannot be the name of a member"));
    Err(context.data().raise(error.with_hint("convert it with tostring")))
}

fn to_json((context, value): Cv<'_, Kind>) -> ValR {
    let mut text = Vec::new();
    write(&mut text, &value, Style::Compact).map_err(|error| context.data().raise(error))?;
    Ok(Val::utf8_str(text))
}

fn to_string((context, value): Cv<'_, Kind>) -> ValR {
    if value.is_utf8_str() {
        return Ok(value);
    }
    let mut text = Vec::new();
    write_text(&mut text, &value).map_err(|error| context.data().raise(error))?;
    Ok(Val::utf8_str(text))
}

fn from_json(value: &Val) -> ValR {
    let parsed = parse_json(value.try_as_utf8_bytes()?);
    parsed.ok_or_else(|| Error::str(format_args!("{value} is not one value of JSON")))
}

fn to_number(value: Val) -> ValR {
    let number = match &value {
        Val::Num(_) => return Ok(value),
        Val::TStr(text) => parse_single_num(text.trim_ascii()),
        _ => None,
    };
    // jaq has a float only for the words NaN and Infinity.
    let number = number.filter(|number| !matches!(number, Num::Float(_)));
    number.map(Val::Num).ok_or_else(|| Error::str(format_args!("{value} is not a number")))
}

fn pop_search(context: &mut Ctx<'_, Kind>) -> Result<Rc<Search>, Error> {
    let flags = context.pop_var();
    Search::compiled(context.pop_var(), flags)
}

fn search((mut context, input): Cv<'_, Kind>, method: fn(&Search, &Val) -> ValR) -> ValR {
    method(&*pop_search(&mut context)?, &input)
}

/// Runs `sub`. jq 1.6 and 1.7 disagree on a replacement with several results, so that is an error.
fn replace<'a>((mut context, input): Cv<'a, Kind>) -> ValX<'a> {
    let search = pop_search(&mut context)?;
    let (replacement, context) = context.pop_fun();
    search.replace(&input, |groups| {
        let mut results = replacement.run((context.clone(), groups));
        match (results.next(), results.next()) {
            (Some(only), None) | (Some(only @ Err(_)), _) => only,
            _ => Err(Error::str("the replacement of sub must have one result").into()),
        }
    })
}

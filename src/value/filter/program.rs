//! Compiles a filter, and runs it on any thread.

use std::cell::RefCell;
use std::iter;

use jaq_core::load::parse::Def;
use jaq_core::load::{self, Arena, File, Loader};
use jaq_core::{Compiler, Ctx, Vars, native};
use jaq_json::{Map, Val};
use jaq_std::input::RcIter;

use super::context::{Context, Kind};
use super::error::FilterError;
use super::key_forms::KeyForms;
use super::names::UnknownName;
use super::natives::{natives, parse_json};
use super::rewrite::Rewrite;

const PRELUDE: &str = include_str!("prelude.jq");
/// The functions of jaq that write to a log, where a user would not see it.
const LOGGING: [&str; 3] = ["debug", "stderr", "halt_error"];
const ORDER_ADVICE: &str = "give the filter before the paths; the filter . gives the whole record";
const PLACE_VARIABLES: [&str; 2] = ["$path", "$key"];

/// A variable from the command line.
#[derive(Clone, Copy)]
pub struct Argument {
    /// The name, with its `$`.
    name: &'static str,
    json: &'static str,
}

impl Argument {
    /// Creates a variable whose value is the string `text`.
    pub fn string(name: &str, text: &str) -> Argument {
        Argument::new(name, serde_json::Value::from(text).to_string())
    }

    /// Creates a variable from `json`. Returns `None` if that is not one value.
    pub fn json(name: &str, json: &str) -> Option<Argument> {
        parse_json(json.as_bytes()).map(|_| Argument::new(name, json.to_owned()))
    }

    fn new(name: &str, json: String) -> Argument {
        Argument { name: format!("${name}").leak(), json: json.leak() }
    }

    /// Returns the value. Threads cannot share one, so each parses its own, once.
    fn value(self) -> Val {
        thread_local!(static BY_ADDRESS: RefCell<Map<*const u8, Val>> = RefCell::default());
        let parse = || parse_json(self.json.as_bytes()).unwrap_or_default();
        BY_ADDRESS
            .with_borrow_mut(|all| all.entry(self.json.as_ptr()).or_insert_with(parse).clone())
    }
}

/// The way in which a filter gets the records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Inputs {
    /// The filter runs once for each record, and has `$path` and `$key`.
    Each,
    /// The filter is a condition on each record, and has `$path` and `$key`.
    Tested,
    /// The filter runs once, with an array of all records.
    Slurped,
    /// The filter runs once, and reads the records with `inputs`.
    OnDemand,
}

/// The place of a record in the database.
pub trait Place {
    /// Returns the value of `$path`.
    fn path(&self) -> String;

    /// Returns the value of `$key`.
    fn key(&self) -> Val;

    /// Returns the key, if `$key` shows it in hex.
    fn binary_key(&self) -> Option<Vec<u8>> {
        None
    }
}

/// A compiled filter. It holds no values, so all threads can share it.
pub struct Program {
    code: &'static str,
    filter: jaq_core::Filter<Kind>,
    facts: Rewrite,
    arguments: Vec<Argument>,
    /// The filter reads `$path` or `$key`.
    needs_place: bool,
    /// The filter reads `$key`, and nothing shows that its author expects hex.
    takes_key_for_text: bool,
}

impl Program {
    /// Compiles `code`. Its text stays allocated until the process ends.
    pub fn compile(
        code: &str,
        arguments: &[Argument],
        inputs: Inputs,
    ) -> Result<Program, FilterError> {
        let code: &'static str = code.to_owned().leak();
        let mut body =
            load::parse(code, |parser| parser.term()).ok_or_else(|| syntax_error(code))?;
        let has_place = matches!(inputs, Inputs::Each | Inputs::Tested);
        let mut texts = arguments.iter().map(|argument| argument.json).chain([code]);
        let expects_hex = texts.any(has_hex_prefix) || code.contains("$key[2:]");
        let takes_key_for_text = has_place && code.contains("$key") && !expects_hex;
        let facts = Rewrite::of(&mut body, takes_key_for_text)?;
        if inputs == Inputs::Tested {
            facts.mark_as_condition(&mut body);
        }
        if inputs != Inputs::OnDemand && facts.mentions(&["input", "inputs"]) {
            let error = FilterError::new("input and inputs have nothing to read");
            return Err(error.with_hint("they need `boltfs query -n`"));
        }
        let is_shadowed = |name: &&str| arguments.iter().any(|argument| argument.name == *name);
        let place_variables = PLACE_VARIABLES.iter().filter(|_| has_place);
        let needs_place =
            place_variables.clone().any(|it| facts.mentions(&[it]) && !is_shadowed(it));
        let variables = place_variables.copied().filter(|_| needs_place);
        let variables = variables.chain(arguments.iter().map(|argument| argument.name));

        // jaq takes no syntax tree as the main filter, so the tree becomes a definition.
        let main = Def { name: "_main", args: Vec::new(), body };
        let prelude = load::parse(PRELUDE, |parser| parser.defs()).expect("the prelude is valid");
        let standard = jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs());
        let standard = standard.filter(|definition| !LOGGING.contains(&definition.name));
        let arena = Arena::default();
        let modules = Loader::new(standard.chain(prelude).chain([main]))
            .load(&arena, File { code: "_main", path: () })
            .expect("the main filter is a call");
        // Of two functions with one name, jaq takes the first.
        let functions = natives()
            .into_iter()
            .chain(jaq_core::funs())
            .chain(jaq_std::funs())
            .chain(jaq_json::funs())
            .chain(jaq_std::input::funs().into_vec().into_iter().map(native::run));
        let compiler = Compiler::default().with_funs(functions).with_global_vars(variables);
        let filter = compiler.compile(modules).map_err(|errors| {
            let first = errors.iter().flat_map(|(_, errors)| errors).next();
            undefined(first.map_or("a name", |(name, _)| name), code)
        })?;
        Ok(Program {
            code,
            filter,
            facts,
            arguments: arguments.to_vec(),
            needs_place,
            takes_key_for_text,
        })
    }

    /// Returns the text of the filter.
    pub fn code(&self) -> &str {
        self.code
    }

    /// Returns true if the filter calls a function whose purpose is to remove members.
    pub(super) fn deletes(&self) -> bool {
        self.facts.mentions(&["del", "delpaths"])
    }

    /// Returns true if the filter sets the member `name`, as `.name = 1` and `{name: 1}` do.
    pub(super) fn assigns(&self, name: &str) -> bool {
        self.facts.assigned.contains(&name)
    }

    /// Returns true if the filter or one of its variables has a null that may be meant for the member
    /// at `path`. In `.a |= (.b = null)`, the filter spells only the end of that path. The
    /// assignment that spells the most decides, so `.a.b = .b | .b = null` has no null for `.a.b`.
    pub(super) fn has_null_for(&self, path: &str) -> bool {
        let matches = self.facts.set_paths.iter().filter(|(end, _)| path.ends_with(end));
        matches
            .map(|(end, is_null)| (end.len(), *is_null))
            .max()
            .is_some_and(|(_, is_null)| is_null)
            || self.facts.mentions(&["null"])
            || self.arguments.iter().any(|it| it.json.contains("null"))
    }

    /// Calls `each` with the outputs for `input`, until that fails. `inputs` are the further records.
    pub fn run(
        &self,
        input: Val,
        place: &dyn Place,
        inputs: &mut dyn Iterator<Item = Val>,
        each: &mut dyn FnMut(Val) -> Result<(), FilterError>,
    ) -> Result<(), FilterError> {
        let inputs = RcIter::new(inputs.map(Ok));
        let binary_key = self.takes_key_for_text.then(|| place.binary_key()).flatten();
        let context = Context {
            key_forms: binary_key.map(|key| KeyForms::new(key, place.key())),
            lut: &self.filter.lut,
            names: &self.facts.names,
            comparisons: &self.facts.comparisons,
            inputs: &inputs,
            path: &|| place.path(),
            raised: RefCell::default(),
        };
        let of_place = self.needs_place.then(|| [place.path().into(), place.key()]);
        let arguments = self.arguments.iter().map(|argument| argument.value());
        let variables = Vars::new(of_place.into_iter().flatten().chain(arguments));
        for output in self.filter.id.run((Ctx::<Kind>::new(&context, variables), input)) {
            each(output.map_err(|exception| context.failure(exception))?)?;
        }
        Ok(())
    }

    /// Returns the only output for `input`, if there is one. A second one is an error with this `hint`.
    pub(super) fn run_once(
        &self,
        input: Val,
        place: &dyn Place,
        hint: &str,
    ) -> Result<Option<Val>, FilterError> {
        let mut only = None;
        self.run(input, place, &mut iter::empty(), &mut |output| match only.replace(output) {
            Some(_) => Err(FilterError::new("the filter has several results").with_hint(hint)),
            None => Ok(()),
        })?;
        Ok(only)
    }
}

/// Returns the names that the filters of a command have looked up in objects, and that none of them
/// has found or assigns.
pub fn unknown_names(programs: &[&Program]) -> Vec<UnknownName> {
    let names = || programs.iter().flat_map(|program| &program.facts.names);
    let mut unknown: Vec<UnknownName> = Vec::new();
    for miss in names().filter_map(|name| name.first_miss()) {
        let is_known = names().any(|name| name.text == miss.name && name.is_known());
        if !is_known && unknown.iter().all(|earlier| earlier.name != miss.name) {
            unknown.push(miss.clone());
        }
    }
    unknown
}

/// Returns true if a word of `text` starts with `0x`. The `0x` in `1920x1080` does not count.
fn has_hex_prefix(text: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric()).any(|word| word.starts_with("0x"))
}

fn undefined(name: &str, code: &str) -> FilterError {
    let hint = match name {
        "$path" | "$key" => "with -s and -n, only --where has this variable".to_owned(),
        "$ENV" => "write env".to_owned(),
        "input_filename" => "the path of the record is $path".to_owned(),
        _ if !code.contains(['.', '$', '(', ' ']) => ORDER_ADVICE.to_owned(),
        _ => match name.strip_prefix('$') {
            Some(variable) => format!("pass it with --arg {variable} TEXT"),
            None => format!("a member is written .{name}, and a string \"{name}\""),
        },
    };
    FilterError::new(format!("{name} is not defined")).with_hint(hint)
}

fn syntax_error(code: &str) -> FilterError {
    let arena = Arena::default();
    let errors = Loader::new([]).load(&arena, File { code, path: () }).err().unwrap_or_default();
    let first = match errors.first() {
        Some((_, load::Error::Lex(errors))) => errors.first().map(|(it, at)| (it.as_str(), *at)),
        Some((_, load::Error::Parse(errors))) => errors.first().map(|(it, at)| (it.as_str(), *at)),
        _ => None,
    };
    let Some((expected, at)) = first else {
        return FilterError::new("a filter cannot import modules");
    };
    let offset = load::span(code, at).start;
    let before = code.get(..offset).unwrap_or(code);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let line = code[line_start..].lines().next().unwrap_or_default();
    let marker = format!("{}^", " ".repeat(before[line_start..].chars().count()));
    let after = code.get(offset..).unwrap_or_default();
    let hint = if code.starts_with('/') {
        ORDER_ADVICE
    } else if after.starts_with(['&', '|', '!']) {
        "write and, or and `| not` for &&, || and !"
    } else if after.starts_with('\'') {
        "write a string in double quotes"
    } else if (before.ends_with('.') || after.starts_with('.'))
        && after.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit())
    {
        "write a member whose name is a number in quotes, as in .\"3\""
    } else {
        "write a filter of jq, in single quotes, as in '.status == \"paid\"'"
    };
    let error = FilterError::new(format!("expected {expected}")).with_hint(hint);
    FilterError { details: vec![line.to_owned(), marker], ..error }
}

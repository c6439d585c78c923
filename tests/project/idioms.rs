//! Checks the style rules of CONTRIBUTING.md that clippy has no complete lint for.

use std::collections::HashSet;

use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Expr, Lit, Pat};

use crate::sources::{self, File};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Rule {
    MatchOnBool,
    TupleParameter,
    TupleField,
    TupleLet,
    NumberedField,
    BoolArgument,
    DropAsStatement,
    CommentWithoutSubject,
}

impl Rule {
    fn advice(self) -> &'static str {
        match self {
            Rule::MatchOnBool => "match on a bool: use if",
            Rule::TupleParameter => "tuple parameter: pass a struct, a range, or each value",
            Rule::TupleField => "fields without names: use a struct or a range",
            Rule::TupleLet => "several variables in one let: write one let for each",
            Rule::NumberedField => "numbered field: name the field, or destructure the tuple",
            Rule::BoolArgument => "true or false as an argument: use an enum, or two functions",
            Rule::DropAsStatement => "drop() discards a result: use a block",
            Rule::CommentWithoutSubject => "comment without a subject: start with a noun or a verb",
        }
    }
}

#[derive(Debug, PartialEq)]
struct Violation {
    line: usize,
    rule: Rule,
}

/// Collects the names of the functions that have a `bool` parameter.
#[derive(Default)]
struct BoolFunctions {
    names: HashSet<String>,
}

impl Visit<'_> for BoolFunctions {
    fn visit_signature(&mut self, signature: &syn::Signature) {
        let is_bool = |input: &syn::FnArg| match input {
            syn::FnArg::Typed(typed) => {
                matches!(&*typed.ty, syn::Type::Path(ty) if ty.path.is_ident("bool"))
            }
            syn::FnArg::Receiver(_) => false,
        };
        if signature.inputs.iter().any(is_bool) {
            self.names.insert(signature.ident.to_string());
        }
    }
}

/// Finds the violations in one file.
struct Checker<'a> {
    bool_functions: &'a BoolFunctions,
    violations: Vec<Violation>,
}

impl Checker<'_> {
    fn report(&mut self, place: &impl Spanned, rule: Rule) {
        let line = place.span().start().line;
        self.violations.push(Violation { line, rule });
    }

    /// Functions of other crates are exempt: their signatures are not ours to change.
    fn check_arguments(&mut self, name: &syn::Ident, arguments: &Punctuated<Expr, syn::Token![,]>) {
        let is_literal = |argument: &Expr| matches!(argument, Expr::Lit(e) if is_bool(&e.lit));
        if arguments.iter().any(is_literal) && self.bool_functions.names.contains(&name.to_string())
        {
            self.report(name, Rule::BoolArgument);
        }
    }
}

fn is_bool(literal: &Lit) -> bool {
    matches!(literal, Lit::Bool(_))
}

/// Returns true for a tuple of two or more values, or a reference to one.
fn is_tuple(ty: &syn::Type) -> bool {
    match ty {
        syn::Type::Tuple(tuple) => tuple.elems.len() > 1,
        syn::Type::Reference(reference) => is_tuple(&reference.elem),
        _ => false,
    }
}

fn is_bool_pattern(pattern: &Pat) -> bool {
    match pattern {
        Pat::Lit(literal) => is_bool(&literal.lit),
        Pat::Guard(guarded) => is_bool_pattern(&guarded.pat),
        _ => false,
    }
}

/// Returns true for a path such as `Mutex::new`, whose argument is the content of the cell.
fn is_cell_constructor(path: &syn::Path) -> bool {
    const CELLS: [&str; 4] = ["AtomicBool", "Cell", "Mutex", "RwLock"];
    path.segments
        .iter()
        .any(|segment| CELLS.iter().any(|cell| segment.ident == cell))
}

/// Returns true for a call such as `flag.store(true, Ordering::Relaxed)`.
fn is_atomic_operation(call: &syn::ExprMethodCall) -> bool {
    let Some(Expr::Path(last)) = call.args.last() else {
        return false;
    };
    last.path
        .segments
        .iter()
        .any(|segment| segment.ident == "Ordering")
}

/// Returns true for `drop(f())`. `drop(name)` ends a lifetime, which is the purpose of `drop`.
fn is_drop_of_result(expression: &Expr) -> bool {
    let Expr::Call(call) = expression else {
        return false;
    };
    let is_drop = matches!(&*call.func, Expr::Path(function) if function.path.is_ident("drop"));
    is_drop && !matches!(call.args.first(), Some(Expr::Path(_)))
}

impl<'ast> Visit<'ast> for Checker<'_> {
    fn visit_expr_match(&mut self, node: &'ast syn::ExprMatch) {
        if node.arms.iter().any(|arm| is_bool_pattern(&arm.pat)) {
            self.report(&node.match_token, Rule::MatchOnBool);
        }
        for arm in node.arms.iter().filter(|arm| is_drop_of_result(&arm.body)) {
            self.report(&arm.body, Rule::DropAsStatement);
        }
        visit::visit_expr_match(self, node);
    }

    fn visit_fn_arg(&mut self, node: &'ast syn::FnArg) {
        if let syn::FnArg::Typed(typed) = node
            && (matches!(*typed.pat, Pat::Tuple(_)) || is_tuple(&typed.ty))
        {
            self.report(typed, Rule::TupleParameter);
        }
    }

    fn visit_item_struct(&mut self, node: &'ast syn::ItemStruct) {
        if matches!(&node.fields, syn::Fields::Unnamed(fields) if fields.unnamed.len() > 1) {
            self.report(&node.ident, Rule::TupleField);
        }
        for field in node.fields.iter().filter(|field| is_tuple(&field.ty)) {
            self.report(&field.ty, Rule::TupleField);
        }
    }

    /// A `let` with `else` may test several values at once.
    fn visit_local(&mut self, node: &'ast syn::Local) {
        if let Some(init) = &node.init
            && init.diverge.is_none()
            && matches!((&node.pat, &*init.expr), (Pat::Tuple(_), Expr::Tuple(_)))
        {
            self.report(&node.let_token, Rule::TupleLet);
        }
        visit::visit_local(self, node);
    }

    /// `.0` is allowed, because the syntax does not tell a newtype from a tuple.
    fn visit_expr_field(&mut self, node: &'ast syn::ExprField) {
        if matches!(&node.member, syn::Member::Unnamed(field) if field.index > 0) {
            self.report(&node.dot_token, Rule::NumberedField);
        }
        visit::visit_expr_field(self, node);
    }

    fn visit_expr_call(&mut self, node: &'ast syn::ExprCall) {
        if let Expr::Path(function) = &*node.func
            && let Some(last) = function.path.segments.last()
            && !is_cell_constructor(&function.path)
        {
            self.check_arguments(&last.ident, &node.args);
        }
        visit::visit_expr_call(self, node);
    }

    /// The name of a setter explains its only argument, as in `options.read_only(true)`.
    fn visit_expr_method_call(&mut self, node: &'ast syn::ExprMethodCall) {
        if node.args.len() > 1 && !is_atomic_operation(node) {
            self.check_arguments(&node.method, &node.args);
        }
        visit::visit_expr_method_call(self, node);
    }

    fn visit_macro(&mut self, node: &'ast syn::Macro) {
        let parser = Punctuated::<Expr, syn::Token![,]>::parse_terminated;
        for argument in node.parse_body_with(parser).iter().flatten() {
            self.visit_expr(argument);
        }
    }
}

/// Returns the comments whose first word stands in place of a noun.
fn comments_without_subject(text: &str) -> Vec<Violation> {
    const PRONOUNS: [&str; 7] = ["It", "That", "Those", "What", "Who", "Whoever", "Whether"];
    let mut violations = Vec::new();
    let mut is_in_comment = false;
    for (line, content) in (1..).zip(text.lines()) {
        let comment = content.trim_start().strip_prefix("//");
        if let Some(comment) = comment
            && !is_in_comment
        {
            let mut words = comment.trim_start_matches(['/', '!']).split_whitespace();
            if words.next().is_some_and(|word| PRONOUNS.contains(&word)) {
                let rule = Rule::CommentWithoutSubject;
                violations.push(Violation { line, rule });
            }
        }
        is_in_comment = comment.is_some();
    }
    violations
}

/// Returns the violations in each of `files`, in the same order.
fn check(files: &[File]) -> Vec<Vec<Violation>> {
    let parse = |file: &File| syn::parse_file(&file.text).unwrap();
    let trees: Vec<_> = files.iter().map(parse).collect();
    let mut bool_functions = BoolFunctions::default();
    for tree in &trees {
        bool_functions.visit_file(tree);
    }
    let mut results = Vec::new();
    for (file, tree) in files.iter().zip(&trees) {
        let mut checker = Checker {
            bool_functions: &bool_functions,
            violations: comments_without_subject(&file.text),
        };
        checker.visit_file(tree);
        checker.violations.sort_by_key(|violation| violation.line);
        results.push(checker.violations);
    }
    results
}

#[test]
fn the_sources_follow_the_style_rules() {
    let files = sources::rust_files();
    let mut report = String::new();
    for (file, violations) in files.iter().zip(check(&files)) {
        for Violation { line, rule } in violations {
            report += &format!("{}:{line}: {}\n", file.path.display(), rule.advice());
        }
    }
    assert!(report.is_empty(), "\n{report}");
}

fn broken_rules(text: &str) -> Vec<Rule> {
    let file = File {
        path: "example.rs".into(),
        text: text.to_owned(),
    };
    let violations = check(&[file]).into_iter().flatten();
    violations.map(|violation| violation.rule).collect()
}

#[test]
fn each_rule_finds_a_violation() {
    use Rule::*;
    let examples = [
        ("fn f() { match a { true if b => 1, _ => 2 } }", MatchOnBool),
        ("fn f((a, b): Pair) {}", TupleParameter),
        ("fn f(pair: &(u8, u8)) {}", TupleParameter),
        ("struct Pair(u8, u8);", TupleField),
        ("struct Log { entries: (u64, u64) }", TupleField),
        ("fn f() { let (a, b) = (1, 2); }", TupleLet),
        ("fn f() { assert!(members.2 > 0) }", NumberedField),
        ("fn f(a: u8, b: bool) { f(1, false) }", BoolArgument),
        ("fn f() { match a { _ => drop(g()) } }", DropAsStatement),
        ("/// Whether it works.\nfn f() {}", CommentWithoutSubject),
    ];
    for (text, rule) in examples {
        assert_eq!(broken_rules(text), [rule], "{text}");
    }
}

#[test]
fn newtypes_setters_and_foreign_functions_are_allowed() {
    let text = "struct Id(u64); fn f(on: bool) { id.0; a.f(true); flag.store(true, SeqCst); }";
    assert_eq!(broken_rules(text), []);
}

//! Random documents, printed by a second printer and judged by serde_json.

use super::*;

/// A document as a tree, for a printer that is independent of the code under test.
enum Tree {
    Scalar(String),
    Array(Vec<Tree>),
    Object(Vec<(String, Tree)>),
}

impl Tree {
    fn random(rng: &mut Rng, depth: usize) -> Tree {
        let scalar = depth == 0 || rng.below(3) == 0;
        match rng.below(2) {
            _ if scalar => Tree::Scalar(Self::scalar(rng)),
            0 => Tree::Array((0..rng.below(5)).map(|_| Self::random(rng, depth - 1)).collect()),
            _ => Tree::Object(
                (0..rng.below(5))
                    .map(|_| (Self::string(rng), Self::random(rng, depth - 1)))
                    .collect(),
            ),
        }
    }

    fn string(rng: &mut Rng) -> String {
        let pieces = [
            "a",
            "b",
            "long enough for several steps",
            " ",
            ", ",
            ": ",
            "{",
            "]",
            "\\n",
            "\\\"",
            "\\\\",
            "\\u0041",
            "\\/",
            "é",
            "日本",
            "💩",
            "\u{7f}",
        ];
        let text: String = (0..rng.below(4)).map(|_| *rng.pick(&pieces)).collect();
        format!("\"{text}\"")
    }

    fn scalar(rng: &mut Rng) -> String {
        match rng.below(4) {
            0 => rng.pick(&["true", "false", "null"]).to_string(),
            1 => Self::string(rng),
            2 => ((rng.next() >> 11) as i64 - (1 << 40)).to_string(),
            _ => rng
                .pick(&["0", "-0", "1.5", "1e5", "-1.25E-3", "18446744073709551615", "0.1e+1"])
                .to_string(),
        }
    }

    /// Prints with the separators `comma` and `colon`. `indent` is the depth; `None` is one line.
    fn print(&self, out: &mut String, comma: &str, colon: &str, indent: Option<usize>) {
        let break_line = |out: &mut String, extra_depth: usize| {
            if let Some(depth) = indent {
                out.push('\n');
                out.push_str(&"  ".repeat(depth + extra_depth));
            }
        };
        let inner = indent.map(|depth| depth + 1);
        match self {
            Tree::Scalar(token) => out.push_str(token),
            Tree::Array(items) => {
                out.push('[');
                for (i, item) in items.iter().enumerate() {
                    out.push_str(if i > 0 { comma } else { "" });
                    break_line(out, 1);
                    item.print(out, comma, colon, inner);
                }
                if !items.is_empty() {
                    break_line(out, 0);
                }
                out.push(']');
            }
            Tree::Object(members) => {
                out.push('{');
                for (i, (name, item)) in members.iter().enumerate() {
                    out.push_str(if i > 0 { comma } else { "" });
                    break_line(out, 1);
                    out.push_str(name);
                    out.push_str(colon);
                    item.print(out, comma, colon, inner);
                }
                if !members.is_empty() {
                    break_line(out, 0);
                }
                out.push('}');
            }
        }
    }

    fn printed(&self, comma: &str, colon: &str, indent: Option<usize>, end: &str) -> Vec<u8> {
        let mut out = String::new();
        self.print(&mut out, comma, colon, indent);
        out.push_str(end);
        out.into_bytes()
    }
}

#[test]
fn random_documents_in_every_style() {
    let mut rng = Rng::new(10);
    let mut long_values = 0;
    let mut by_serde = 0;
    for _ in 0..5_000 {
        let tree = Tree::Array(vec![Tree::random(&mut rng, 6)]);
        let want = tree.printed(",", ": ", Some(0), "\n");
        for style in STYLES {
            let end = if style.newline { "\n" } else { "" };
            let value = match style.separators {
                Separators::Compact => tree.printed(",", ":", None, end),
                Separators::Spaced => tree.printed(", ", ": ", None, end),
            };
            let (text, found) = show(&value).expect("valid and in a known style");
            assert_eq!(String::from_utf8(text), String::from_utf8(want.clone()));
            assert!(
                found == style || found == JsonStyle { separators: Separators::Compact, ..style }
            );
            for from in [&want, &tree.printed(" ,\t", "\r\n: ", Some(3), " \n ")] {
                assert!(collapse(from, style).is_some_and(|back| back == value));
            }
            long_values += usize::from(value.len() > 500);
        }
        // serde_json indents as jq does. It may respell tokens, so compare only the documents
        // that it leaves unchanged.
        let compact = tree.printed(",", ":", None, "");
        let parsed: serde_json::Value = serde_json::from_slice(&compact).expect("valid");
        if serde_json::to_vec(&parsed).is_ok_and(|again| again == compact) {
            assert_eq!(serde_json::to_vec_pretty(&parsed).expect("prints"), want[..want.len() - 1]);
            by_serde += 1;
        }
    }
    assert!(long_values > 500 && by_serde > 500, "{long_values} {by_serde}");
}

/// Parses `text` with serde_json. Returns `None` if that rejects its meaning and not its grammar.
fn parse_with_serde(text: &[u8]) -> Option<Result<serde_json::Value, serde_json::Error>> {
    let parsed = serde_json::from_slice::<serde_json::Value>(text);
    if let Err(error) = &parsed {
        let semantic_errors =
            ["number out of range", "lone leading surrogate", "unexpected end of hex escape"];
        let error = error.to_string();
        if semantic_errors.iter().any(|m| error.starts_with(m)) {
            return None;
        }
    }
    Some(parsed)
}

/// Covers the grammar part by part, with all short texts over a small alphabet.
#[test]
#[ignore = "slow: scripts/test --all"]
fn every_short_text_is_judged_as_serde_json_does() {
    // Prefix, alphabet, maximum length, suffix, and minimum number of valid texts.
    type Frame = (&'static [u8], &'static [u8], usize, &'static [u8], usize);
    let frames: [Frame; 4] = [
        (b"", b"[]{},:\"1 \n", 6, b"", 1_000),
        (b"[", b"01-+.eE", 6, b"]", 1_000),
        (b"[\"", b"\\u\"/n0aF", 6, b"\"]", 10_000),
        (b"{\"a\":", b"truefalsn1}", 5, b"}", 10),
    ];
    for (prefix, alphabet, max_len, suffix, min_valid) in frames {
        let mut valid = 0;
        for len in 0..=max_len {
            for mut n in 0..alphabet.len().pow(len as u32) {
                let mut text = prefix.to_vec();
                for _ in 0..len {
                    text.push(alphabet[n % alphabet.len()]);
                    n /= alphabet.len();
                }
                text.extend_from_slice(suffix);
                let ours = collapse(&text, COMPACT);
                if inspect(&text).is_some() {
                    assert!(show(&text).is_some() && ours.is_some());
                }
                if let Some(parsed) = parse_with_serde(&text) {
                    let want = parsed.is_ok_and(|value| value.is_array() || value.is_object());
                    assert_eq!(ours.is_some(), want, "{:?}", String::from_utf8_lossy(&text));
                }
                valid += usize::from(ours.is_some());
            }
        }
        assert!(valid >= min_valid, "{valid} of {:?}", String::from_utf8_lossy(alphabet));
    }
}

/// Documents with random damage: accepted if and only if serde_json accepts them.
#[test]
#[ignore = "slow: scripts/test --all"]
fn mutated_documents_are_judged_as_serde_json_does() {
    let mut rng = Rng::new(11);
    let mut valid = 0;
    let mut invalid = 0;
    let mut beyond_grammar = 0;
    for _ in 0..60_000 {
        let tree = Tree::Array(vec![Tree::random(&mut rng, 4)]);
        let mut text = match rng.below(3) {
            0 => tree.printed(",", ":", None, ""),
            1 => tree.printed(", ", ": ", None, "\n"),
            _ => tree.printed(",", ": ", Some(0), "\n"),
        };
        for _ in 0..rng.below(3) {
            let at = rng.below(text.len());
            match rng.below(5) {
                0 => text[at] = rng.next() as u8,
                1 => text[at] = *rng.pick(b"{}[],:\"\\0123456789-+.eEutrfn/ \n\t\x80"),
                2 => text.insert(at, *rng.pick(b"{}[],:\"\\0123456789-+.eEutrfn/ \n\t\x80")),
                3 => text.truncate(at),
                _ => {
                    text.remove(at);
                }
            }
            if text.is_empty() {
                break;
            }
        }
        let ours = collapse(&text, COMPACT);
        if show(&text).is_some() {
            assert!(ours.is_some());
        }
        match parse_with_serde(&text) {
            None => beyond_grammar += 1,
            Some(Err(error)) => {
                assert!(ours.is_none(), "{error}: {:?}", String::from_utf8_lossy(&text));
                invalid += 1;
            }
            Some(Ok(value)) => {
                let container = value.is_array() || value.is_object();
                assert_eq!(ours.is_some(), container, "{:?}", String::from_utf8_lossy(&text));
                if let Some(ours) = ours {
                    let same: serde_json::Value =
                        serde_json::from_slice(&ours).expect("still valid");
                    assert_eq!(same, value);
                    valid += 1;
                }
            }
        }
    }
    let counts = format!("{valid} {invalid} {beyond_grammar}");
    assert!(valid > 10_000 && invalid > 10_000 && beyond_grammar < 1_000, "{counts}");
}

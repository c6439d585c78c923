//! The text of an error of the operating system.

use std::borrow::Cow;

/// Removes the "(os error 13)" that [`std::io::Error`] appends, which does not help a user.
pub fn plain(text: &str) -> Cow<'_, str> {
    const MARK: &str = " (os error ";
    let mut parts = text.split(MARK);
    let mut shown = Cow::Borrowed(parts.next().unwrap_or_default());
    for part in parts {
        let shown = shown.to_mut();
        let after_digits = part.trim_start_matches(|c: char| c.is_ascii_digit());
        let has_digits = after_digits.len() < part.len();
        if has_digits && let Some(rest) = after_digits.strip_prefix(')') {
            shown.push_str(rest);
        } else {
            shown.push_str(MARK);
            shown.push_str(part);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_an_error_is_left_out() {
        let e = std::io::Error::from_raw_os_error(13);
        assert_eq!(plain(&format!("{e}, then {e}")), "Permission denied, then Permission denied");
        for same in ["", "a (os error )", "(os error 1)", "a (os error 1", "a (os error x)"] {
            assert_eq!(plain(same), same);
        }
        assert_eq!(plain("a (os error 1) b"), "a b");
    }
}

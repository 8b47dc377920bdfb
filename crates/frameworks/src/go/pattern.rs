//! Patterns of Go's `-run` and `-skip`. Slashes separate the elements, one for each level of subtests. Bars separate
//! alternatives.

use regex::Regex;

/// Splits a pattern at the outermost bars. Bars and slashes in brackets do not separate anything, as in Go's `testing`.
pub fn alternatives(pattern: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = pattern;
    while let Some(at) = outermost(rest, '|') {
        parts.push(&rest[..at]);
        rest = &rest[at + 1..];
    }
    parts.push(rest);
    parts
}

/// Returns the first element of an alternative, and the text after its slash.
pub fn split(alternative: &str) -> (&str, Option<&str>) {
    match outermost(alternative, '/') {
        Some(at) => (&alternative[..at], Some(&alternative[at + 1..])),
        None => (alternative, None),
    }
}

fn outermost(text: &str, wanted: char) -> Option<usize> {
    let (mut brackets, mut parentheses) = (0usize, 0usize);
    let mut escaped = false;
    for (at, char) in text.char_indices() {
        if std::mem::take(&mut escaped) {
            continue;
        }
        match char {
            '\\' => escaped = true,
            '[' => brackets += 1,
            ']' => brackets = brackets.saturating_sub(1),
            '(' if brackets == 0 => parentheses += 1,
            ')' if brackets == 0 => parentheses = parentheses.saturating_sub(1),
            _ if char == wanted && brackets == 0 && parentheses == 0 => return Some(at),
            _ => {}
        }
    }
    None
}

/// Returns a pattern for these tests, with the subtests that `pattern` selects of each.
pub fn narrowed(pattern: &str, names: &[&str]) -> String {
    let all: Vec<(&str, Option<&str>)> = alternatives(pattern).into_iter().map(split).collect();
    let any_of = |names: &[&str]| format!("^({})$", names.iter().map(|name| quote(name)).collect::<Vec<_>>().join("|"));
    if all.iter().all(|(_, subtests)| subtests.is_none()) {
        return any_of(names);
    }
    let narrow = |(first, subtests): &(&str, Option<&str>)| {
        // Go knows a few constructs more. Then the alternative counts for all tests.
        let first = Regex::new(first).ok().filter(|_| all.len() > 1);
        let fits = |name: &&str| first.as_ref().is_none_or(|first| first.is_match(name));
        let own = any_of(&names.iter().copied().filter(fits).collect::<Vec<_>>());
        subtests.map_or_else(|| own.clone(), |subtests| format!("{own}/{subtests}"))
    };
    all.iter().map(narrow).collect::<Vec<_>>().join("|")
}

/// Returns a pattern that matches only this name.
pub fn quote(name: &str) -> String {
    let mut quoted = String::with_capacity(name.len());
    for char in name.chars() {
        if r"\.+*?()|[]{}^$".contains(char) {
            quoted.push('\\');
        }
        quoted.push(char);
    }
    quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bracketed_separators_do_not_split() {
        assert_eq!(alternatives("A/x|B(c|d)|[|]|\\|"), ["A/x", "B(c|d)", "[|]", "\\|"]);
        assert_eq!(split("A(/)[/]\\/x/y/z"), ("A(/)[/]\\/x", Some("y/z")));
        assert_eq!(split("A"), ("A", None));
        assert_eq!(split(")]ä/b"), (")]ä", Some("b")));
    }

    #[test]
    fn each_test_keeps_its_own_subtests() {
        assert_eq!(narrowed("", &["A", "B"]), "^(A|B)$");
        assert_eq!(narrowed("/x", &["A", "B"]), "^(A|B)$/x");
        assert_eq!(narrowed("A/x|B|C/y", &["A", "B"]), "^(A)$/x|^(B)$|^()$/y");
    }

    #[test]
    fn a_quoted_name_fits_itself_alone() {
        assert_eq!(quote("TestÄ_x.y"), "TestÄ_x\\.y");
    }
}

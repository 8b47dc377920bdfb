//! Values keep their meaning however they are written, and no text makes a reader panic.

use std::path::Path;

use muster_input::{Document, masked, setting, size};
use proptest::prelude::*;

proptest! {
    #[test]
    fn size_ignores_case_and_spaces(count in 0..100_000u64, unit in " ?[mM][iI][bB]\r?") {
        prop_assert_eq!(size::parse(&format!("{count}{unit}")).map(|size| size.as_u64()), Ok(count << 20));
    }

    #[test]
    fn setting_ignores_its_margins(word in "[a-zé]{1,9}", before in "\\s{0,3}", after in "\\s{0,3}") {
        prop_assert_eq!(setting::text(&format!("{before}{word}{after}")), Ok(word));
    }

    #[test]
    fn toml_and_json_agree(number in 0..1_000_000i64, quote in "\"?") {
        for (name, text) in [("a.toml", format!("n = {quote}{number}{quote}")), ("a.json", format!("{{\"n\": {quote}{number}{quote}}}"))] {
            let document = Document::parse(Path::new(name), text)?;
            prop_assert_eq!(document.section()?.integer("n", 0..=i64::MAX)?, Some(number));
        }
    }

    #[test]
    fn toml_error_is_inside_the_file(text in "[a1é=\\[\\]{}\"',. \n]{0,30}") {
        let line = Document::parse(Path::new("a.toml"), text.clone()).err().and_then(|error| error.line);
        prop_assert!(line <= Some(text.split('\n').count()));
    }

    #[test]
    fn token_is_hidden_anywhere(before in ".{0,9}", digits in "[0-9a-f]{64}", after in ".{0,9}") {
        let text = format!("{before}muster_{digits}{after}");
        prop_assert!(!masked(&text).contains(&digits[..16]));
    }
}

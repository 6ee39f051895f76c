use proptest::prelude::*;

use super::*;

#[test]
fn ordinary_text_stays_intact() {
    let scripts = [
        "two\n\n\tlines",
        "می\u{200c}روم",
        "خانهٔ\u{200c}ما",
        "ه\u{200d}.ش",
        "क्\u{200d}ष क्\u{200c}ष",
        "র\u{200d}্যাব",
        "ශ්\u{200d}රී",
        "അവന്\u{200d}",
        "ប\u{200c}៊ី",
        "ᠬᠠᠷ\u{180e}ᠠ ᠭ\u{180b}\u{180e}ᠠ\u{202f}ᠶᠢᠨ",
        "שלום C++\u{200e}!",
        "\u{200f}Linux זה טוב",
        "«\u{a0}Oui\u{202f}!\u{a0}»",
        "山田\u{3000}太郎",
        "❤\u{fe0e}",
    ];
    let tones = emojis::iter().filter_map(emojis::Emoji::skin_tones).flatten();
    for text in emojis::iter().chain(tones).map(emojis::Emoji::as_str).chain(scripts) {
        assert_eq!(cleaned(text), (text.to_owned(), 0));
        assert_eq!(displayed(text), text);
    }
}

#[test]
fn optional_characters_are_shown_but_not_sent() {
    for text in ["ខ្ញុំ\u{200b}ទៅ", "葛\u{e0100}城", "שלום\u{200f} לך", "ᄀ\u{1160}", "در\u{200c}باره"]
    {
        assert_eq!(displayed(text), text);
        assert_eq!(cleaned(text), (text.replace(is_hidden, ""), 1));
    }
}

#[test]
fn no_invisible_character_marks_a_word() {
    let hidden = ('\u{86}'..='\u{e01ff}').filter(|c| is_hidden(*c) && !c.is_whitespace());
    for c in hidden.chain(['\0', '\u{17b4}', '\u{1bca0}', '\u{1d173}']) {
        for letter in ['a', '1', 'é', 'ж', '漢', '한', 'क', 'ש', 'د', '”'] {
            assert_eq!(cleaned(&format!("{letter}{c}{letter}")), (format!("{letter}{letter}"), 1), "{c:?}");
        }
    }
}

#[test]
fn needed_characters_carry_no_others() {
    for (draft, text, count) in [
        ("❤\u{fe0f}\u{fe0f}\u{e0101}", "❤\u{fe0f}", 2),
        ("⭐\u{fe0f}", "⭐", 1),
        ("🙂\u{200d}🙂", "🙂🙂", 1),
        ("🏴\u{e0062}\u{e006f}\u{e0062}\u{e007f}", "🏴", 4),
        ("می\u{200c}\u{200d}\u{200c}روم", "می\u{200c}روم", 2),
        ("س\u{200d}لام", "سلام", 1),
        ("क्\u{200d}\u{200c}ष", "क्\u{200d}ष", 1),
        ("ᠭ\u{180b}\u{180c}", "ᠭ\u{180b}", 1),
        ("שלום C++\u{200e}\u{200e}", "שלום C++\u{200e}", 1),
        ("\u{200f}C++\u{200e}", "C++", 2),
        ("a\u{a0}b\u{2004}c\u{2800}d \t\r\ne\u{2028}f\n", "a b c d\ne\nf", 3),
    ] {
        assert_eq!(cleaned(draft), (text.to_owned(), count));
    }
}

#[test]
fn formatting_leaves_no_replacement_character() {
    assert_eq!(displayed("\u{feff}Betriebs\u{ad}rat \u{2068}A\u{2069}\u{2028}B"), "Betriebsrat A\nB");
}

proptest! {
    #[test]
    fn cleaning_keeps_every_visible_character(
        draft in "[a+ \nשید्क❤🔥ᠠ\u{180b}\u{180e}\u{200b}-\u{200f}\u{fe0f}\u{e0067}]{0,24}",
    ) {
        let (text, _) = cleaned(&draft);
        prop_assert_eq!(comparable(&text), comparable(&draft));
        prop_assert_eq!(displayed(&text), text);
    }
}

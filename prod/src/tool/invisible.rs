//! The rule for invisible characters in messages, which the page and the terminal share.
//!
//! Such characters can forge output, or mark each recipient's copy of a document and so identify a member who quotes
//! it. But emoji and many scripts need some of them, so each is classified by its context.

#[cfg(test)]
mod tests;

use unicode_joining_type::{JoiningType, get_joining_type};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::canonical_combining_class;
use zipnet_facts::untrusted::is_hidden;

const NON_JOINER: char = '\u{200c}';
const JOINER: char = '\u{200d}';
/// The longest emoji is a kiss with two skin tones.
const EMOJI_CHARS_MAX: usize = 10;

/// What a character does where it stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// It can be seen, or changes how its neighbours look.
    Visible,
    /// Ordinary text can have it here, and may look the same without it. It is shown, but removed from a draft.
    Optional,
    Hidden,
}

/// Each character with its class, in linear time. Line breaks and tabs count as hidden.
pub(super) fn classified(text: &str) -> impl Iterator<Item = (char, Class)> {
    text.split_inclusive('\n').flat_map(|line| {
        let direction = line.chars().filter(|c| !is_hidden(*c)).find_map(Direction::of);
        let is_bidirectional =
            line.chars().any(|c| !is_hidden(c) && Direction::of(c) == Some(Direction::RightToLeft));
        let mut emoji_end = 0;
        line.char_indices().map(move |(index, c)| {
            if index >= emoji_end {
                emoji_end = index + emoji_len(&line[index..]);
            }
            let (before, after) = (&line[..index], &line[index + c.len_utf8()..]);
            let context = Context { before, after, direction: direction.filter(|_| is_bidirectional) };
            let class = if !is_hidden(c) || index < emoji_end || context.needs(c) {
                Class::Visible
            } else if context.allows(c) {
                Class::Optional
            } else {
                Class::Hidden
            };
            (c, class)
        })
    })
}

/// A message for the page. Hidden characters are left out, but U+FFFD marks controls and direction overrides.
pub(super) fn displayed(text: &str) -> String {
    let shown = |(c, class): (char, Class)| {
        if class != Class::Hidden || matches!(c, '\n' | '\t') {
            return Some(c);
        }
        (c.is_control() || matches!(c, '\u{202d}' | '\u{202e}')).then_some(char::REPLACEMENT_CHARACTER)
    };
    classified(&with_newlines(text)).filter_map(shown).collect()
}

/// A draft with only what its author can see, and the number of characters that were removed or became plain spaces.
/// Plain white space at the end of a line is removed without being counted.
pub(super) fn cleaned(draft: &str) -> (String, usize) {
    let draft = with_newlines(draft);
    let is_kept = |(c, class): &(char, Class)| *class == Class::Visible || matches!(c, '\n' | '\t');
    let mut kept = Vec::from_iter(classified(&draft).filter(is_kept).map(|(c, _)| c));
    let mut count = draft.chars().count() - kept.len();
    for index in 0..kept.len() {
        if imitates_space(kept[..index].last(), kept[index], kept.get(index + 1)) {
            kept[index] = ' ';
            count += 1;
        }
    }
    let text = Vec::from_iter(String::from_iter(kept).trim_end().lines().map(str::trim_end)).join("\n");
    (text, count)
}

/// A form that is equal for texts that differ only in invisible characters, spacing, case or Unicode normalization.
pub(super) fn comparable(text: &str) -> String {
    let letters = text.chars().filter(|c| !is_hidden(*c) && !c.is_whitespace());
    letters.nfkd().flat_map(char::to_uppercase).collect()
}

fn with_newlines(text: &str) -> String {
    text.replace("\r\n", "\n").replace(['\r', '\u{b}', '\u{c}', '\u{85}', '\u{2028}', '\u{2029}'], "\n")
}

fn imitates_space(previous: Option<&char>, c: char, next: Option<&char>) -> bool {
    match (previous, c, next) {
        // French punctuation, Mongolian suffixes and Braille have spaces of their own.
        (Some('«'), '\u{a0}' | '\u{202f}', _)
        | (_, '\u{a0}' | '\u{202f}', Some('»' | ':' | ';' | '!' | '?'))
        | (_, '\u{202f}', Some('\u{1820}'..='\u{18aa}'))
        | (Some('\u{2800}'..='\u{28ff}'), '\u{2800}', _) => false,
        _ => matches!(c, '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{2800}'),
    }
}

/// The length of the longest emoji at the start of the text, or 0 if there is none with an invisible part.
fn emoji_len(text: &str) -> usize {
    // The first invisible part follows the base or its skin tone.
    if text.starts_with(is_hidden) || !text.chars().take(3).any(is_hidden) {
        return 0;
    }
    let ends = text.char_indices().take(EMOJI_CHARS_MAX).map(|(index, c)| index + c.len_utf8());
    // The lookup also accepts a needless final selector, as after a digit.
    let is_emoji = |prefix: &str| {
        emojis::get(prefix)
            .is_some_and(|emoji| !prefix.ends_with(is_hidden) || emoji.as_str().ends_with(is_hidden))
    };
    ends.filter(|end| is_emoji(&text[..*end])).max().unwrap_or(0)
}

/// The rest of an invisible character's line.
struct Context<'a> {
    before: &'a str,
    after: &'a str,
    /// The direction of the line's first letter, if any of its letters runs from right to left.
    direction: Option<Direction>,
}

impl Context<'_> {
    fn needs(&self, c: char) -> bool {
        let (previous, next) = self.neighbours();
        match (previous, c, next) {
            // Mongolian letter variants, and the separator of a final vowel.
            ('\u{1820}'..='\u{18aa}', '\u{180b}'..='\u{180d}' | '\u{180f}', _) => true,
            (_, '\u{180e}', '\u{1820}' | '\u{1821}') => {
                self.before.chars().rev().take(2).any(|c| matches!(c, '\u{1820}'..='\u{18aa}'))
            }
            _ if is_hidden(previous) => false,
            (_, '\u{fe0e}', _) => emojis::get(previous.encode_utf8(&mut [0; 4])).is_some(),
            (_, NON_JOINER | JOINER, _) => self.changes_conjunct() || self.changes_joining(c),
            (_, '\u{200e}' | '\u{200f}', _) => self.changes_order(Direction::of(c)),
            _ => false,
        }
    }

    fn allows(&self, c: char) -> bool {
        let (previous, next) = self.neighbours();
        let follows_symbol = !previous.is_ascii() && !is_hidden(previous);
        match c {
            '\u{fe0e}' | '\u{fe0f}' => follows_symbol || matches!(previous, '0'..='9' | '#' | '*'),
            NON_JOINER | JOINER => follows_symbol || previous == '\u{fe0f}',
            // Glyph variants, as in Japanese names, and the grapheme joiner.
            '\u{fe00}'..='\u{fe0d}' | '\u{e0100}'..='\u{e01ef}' | '\u{34f}' => follows_symbol,
            // Word breaks in Thai, Lao, Tibetan, Burmese and Khmer.
            '\u{200b}' => matches!(previous, '\u{e00}'..='\u{109f}' | '\u{1780}'..='\u{17ff}'),
            '\u{61c}' | '\u{200e}' | '\u{200f}' => self.direction.is_some(),
            // The fillers of incomplete Hangul syllables.
            '\u{115f}' => matches!(next, '\u{1161}'..='\u{11a7}'),
            '\u{1160}' => matches!(previous, '\u{1100}'..='\u{115e}'),
            _ => false,
        }
    }

    /// In Indic scripts, joiners stand beside a virama, or before some Bengali and Khmer signs.
    fn changes_conjunct(&self) -> bool {
        let (previous, next) = self.neighbours();
        let is_virama = |c| canonical_combining_class(c) == 9;
        let is_sign = matches!(
            next,
            '\u{9c1}'..='\u{9c3}' | '\u{17b7}'..='\u{17ba}' | '\u{17be}' | '\u{17c9}' | '\u{17ca}'
        );
        is_virama(previous) || !previous.is_ascii() && (is_virama(next) || is_sign)
    }

    /// In cursive scripts, a non-joiner parts two letters that would join, and a joiner stands in for a missing one.
    fn changes_joining(&self, c: char) -> bool {
        use JoiningType::{DualJoining, JoinCausing, LeftJoining, RightJoining, Transparent};
        let joining = |c| Some(get_joining_type(c)).filter(|joining| *joining != Transparent);
        let previous = self.before.chars().rev().take_while(|c| !is_hidden(*c)).find_map(joining);
        // The limit keeps the time linear.
        let next = self.after.chars().take(16).filter(|c| !is_hidden(*c)).find_map(joining);
        let joins_next = matches!(previous, Some(DualJoining | LeftJoining | JoinCausing));
        let joins_previous = matches!(next, Some(DualJoining | RightJoining | JoinCausing));
        if c == JOINER {
            joins_next != joins_previous && previous != Some(RightJoining)
        } else {
            joins_next && joins_previous
        }
    }

    /// A mark against the line's direction reverses the line, or keeps punctuation with a foreign word such as "C++".
    fn changes_order(&self, mark: Option<Direction>) -> bool {
        let ends_foreign_word = || {
            let letter = self.before.chars().rfind(|c| Direction::of(*c).is_some());
            self.before.ends_with(|c: char| c.is_ascii_punctuation())
                && letter.filter(|c| !is_hidden(*c)).and_then(Direction::of) == mark
                && self.after.chars().filter(|c| !is_hidden(*c)).find_map(Direction::of) != mark
        };
        self.direction.is_some() && self.direction != mark && (self.before.is_empty() || ends_foreign_word())
    }

    fn neighbours(&self) -> (char, char) {
        (self.before.chars().next_back().unwrap_or(' '), self.after.chars().next().unwrap_or(' '))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    LeftToRight,
    RightToLeft,
}

impl Direction {
    /// Only letters and direction marks have a direction.
    fn of(c: char) -> Option<Self> {
        match c {
            '\u{200e}' => Some(Self::LeftToRight),
            '\u{200f}' => Some(Self::RightToLeft),
            _ if !c.is_alphabetic() => None,
            '\u{590}'..='\u{8ff}'
            | '\u{fb1d}'..='\u{fefc}'
            | '\u{10800}'..='\u{10fff}'
            | '\u{1e800}'..='\u{1efff}' => Some(Self::RightToLeft),
            _ => Some(Self::LeftToRight),
        }
    }
}

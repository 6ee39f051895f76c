//! How wide output may be, how it is wrapped, and whether it has colour.

use clap::ColorChoice;
use console::Term;
use textwrap::{Options, WordSplitter};
use zipnet_reports_format::words::printable;

/// The widest that output gets, and its width without a terminal.
pub(crate) const WIDTH_MAX: usize = 80;

/// Text is not wrapped to less than this, however narrow the terminal is.
const WIDTH_MIN: usize = 40;

/// The width to wrap to. Standard error counts too, because results are often piped through `tee`.
pub(crate) fn width() -> usize {
    let size = Term::stdout().size_checked().or_else(|| Term::stderr().size_checked());
    size.map_or(WIDTH_MAX, |(_, columns)| usize::from(columns).clamp(WIDTH_MIN, WIDTH_MAX))
}

/// Wraps one line of text behind `lead`, and aligns further lines with its end. Control characters in the text are replaced.
pub(crate) fn wrap(lead: &str, text: &str) -> String {
    wrap_to(width(), lead, text)
}

/// [`wrap`] for a given width. Text that starts with spaces keeps them on every line.
pub(crate) fn wrap_to(width: usize, lead: &str, text: &str) -> String {
    fill(width, lead, 0, text)
}

/// [`wrap`] for an item of a list: further lines are indented, so that the next item stands out.
pub(crate) fn wrap_item(lead: &str, text: &str) -> String {
    fill(width(), lead, 2, text)
}

/// [`wrap_to`], with further lines indented by `hanging` more.
pub(crate) fn fill(width: usize, lead: &str, hanging: usize, text: &str) -> String {
    let words = text.trim_start_matches(' ');
    // A line that fits keeps all its spaces, since it may continue the last column of a table.
    let fits = console::measure_text_width(lead) + console::measure_text_width(text) <= width;
    let spaces = (text.len() - words.len()).min(if fits { width } else { width / 4 });
    let lead = format!("{lead}{}", " ".repeat(spaces));
    let indent = " ".repeat(console::measure_text_width(&lead) + hanging);
    // Names such as `server-1` stay in one piece.
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(&printable(words), options.initial_indent(&lead).subsequent_indent(&indent))
}

/// Decides for standard output and standard error whether [`console::style`] colours them.
pub(crate) fn set_color(choice: ColorChoice) {
    let has_color = |stream: Term| match choice {
        ColorChoice::Always => true,
        ColorChoice::Never => false,
        ColorChoice::Auto => stream.is_term() && !is_set("NO_COLOR") && !console::is_dumb(),
    };
    console::set_colors_enabled(has_color(Term::stdout()));
    console::set_colors_enabled_stderr(has_color(Term::stderr()));
}

/// Whether an environment variable is set and not empty.
#[expect(clippy::disallowed_methods, reason = "asks how to print, which no run depends on")]
pub(crate) fn is_set(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_wrapped_behind_its_lead() {
        assert_eq!(wrap_to(16, "ok  ", "stop then server-1 \x1b"), "ok  stop then\n    server-1 \u{fffd}");
        assert_eq!(wrap_to(16, "> ", "  both   one two"), ">   both   one\n    two");
        assert_eq!(wrap_to(16, "> ", "           one"), ">            one");
        assert_eq!(fill(12, "> ", 2, "one two three"), "> one two\n    three");
        assert_eq!(wrap_to(6, "> ", "abcdefg"), "> abcd\n  efg");
    }
}

//! The columns of a sweep's output: a label, a time, a name and a count.

use console::{Style, measure_text_width};
use zipnet_reports_format::words::printable;
use zipnet_reports_format::{Exit, Seconds};

use crate::ui::terminal;

/// Aligns details with the time of the line that they belong to.
pub(super) const INDENT: &str = "        ";

/// The width before the name: label, time, and a space after each.
const BEFORE_NAME: usize = 17;

/// The maximum width after the name, with the default number of seeds: `  20 of 20 failed`.
const AFTER_NAME: usize = 17;

/// The first word of a line.
#[derive(Clone, Copy, Debug)]
pub(super) enum Label {
    Running,
    Summary(Exit),
    Scenario(Exit),
}

/// Lays out lines for one stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) width: usize,
    name_width: usize,
    has_color: bool,
}

impl Label {
    /// Right-aligned, without colour.
    pub(super) fn plain(self) -> String {
        let word = match self {
            Self::Running => "Running",
            Self::Summary(_) => "Summary",
            Self::Scenario(Exit::Held) => "PASS",
            Self::Scenario(Exit::Inconclusive) => "INCONCL",
            Self::Scenario(Exit::Internal) => "ERROR",
            Self::Scenario(_) => "FAIL",
        };
        format!("{word:>7}")
    }
}

impl Layout {
    /// A layout whose name column fits these names, as far as the width allows.
    pub(super) fn new<'a>(width: usize, has_color: bool, names: impl Iterator<Item = &'a str>) -> Self {
        let longest = names.map(measure_text_width).max().unwrap_or(0);
        let room = width.saturating_sub(BEFORE_NAME + AFTER_NAME);
        Self { width, name_width: longest.min(room), has_color }
    }

    /// The line of a scenario.
    pub(super) fn scenario(self, exit: Exit, time: Seconds, name: &str, count: &str) -> String {
        let padding = " ".repeat(self.name_width.saturating_sub(measure_text_width(name)));
        let text = format!("{name}{padding}  {count}");
        self.labelled(Label::Scenario(exit), Some(time), &text)
    }

    /// A label, perhaps a time, and text that is wrapped behind them.
    pub(super) fn labelled(self, label: Label, time: Option<Seconds>, text: &str) -> String {
        let exit = match label {
            Label::Running => Exit::Held,
            Label::Summary(exit) | Label::Scenario(exit) => exit,
        };
        let time = time.map(|time| clock(time) + " ").unwrap_or_default();
        terminal::wrap_to(self.width, &format!("{} {time}", self.paint(exit, &label.plain())), text)
    }

    /// Text that begins in the first column.
    pub(super) fn plain(self, text: &str) -> String {
        terminal::wrap_to(self.width, "", text)
    }

    /// Text below a scenario's line.
    pub(super) fn detail(self, text: &str) -> String {
        terminal::wrap_to(self.width, INDENT, text)
    }

    /// Text below that of a line with a time.
    pub(super) fn continued(self, text: &str) -> String {
        terminal::wrap_to(self.width, &" ".repeat(BEFORE_NAME), text)
    }

    /// An item of a list, which may have several lines.
    pub(super) fn bullet(self, text: &str) -> String {
        let leads = core::iter::once("  - ").chain(core::iter::repeat("    "));
        let lines = leads.zip(text.lines()).map(|(lead, line)| terminal::wrap_to(self.width, lead, line));
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Text below an item of a list.
    pub(super) fn below_bullet(self, text: &str) -> String {
        terminal::fill(self.width, "      ", 2, text)
    }

    /// Text in the colour of an outcome.
    pub(super) fn paint(self, exit: Exit, text: &str) -> String {
        let style = Style::new().bold().force_styling(self.has_color);
        let style = match exit {
            Exit::Held => style.green(),
            Exit::Inconclusive => style.yellow(),
            _ => style.red(),
        };
        style.apply_to(text).to_string()
    }
}

/// A command or a `file:line` below a scenario's line. It is never wrapped, so that it can be copied.
pub(super) fn verbatim(text: &str) -> String {
    format!("{INDENT}{}", printable(text))
}

/// `[  4.2s]`.
pub(super) fn clock(time: Seconds) -> String {
    format!("[{:>6}]", short_time(time))
}

/// `4.2s`, `1m05s`, `2h10m`: as flags take it.
pub(super) fn short_time(time: Seconds) -> String {
    zipnet_reports_format::words::time(time).replace(' ', "")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use zipnet_scenarios_format::folder::{FOLDERS, list};

    use super::*;

    #[test]
    fn the_line_of_every_builtin_scenario_is_aligned_and_fits_80_columns() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios");
        let files = FOLDERS.iter().flat_map(|suite| list(&root.join(suite)).unwrap());
        let names: Vec<_> = files.map(|file| file.strip_prefix(&root).unwrap().with_extension("")).collect();
        let names = || names.iter().map(|name| name.to_str().unwrap());
        let layout = Layout::new(80, false, names());
        let line =
            |name| layout.scenario(Exit::Violated, Seconds::from_millis(3_599_000), name, "20 of 20 failed");
        let lines = Vec::from_iter(names().map(line));
        assert!(lines[0].len() <= 80, "{}", lines[0]);
        for line in &lines {
            assert!(line.starts_with("   FAIL [59m59s] "), "{line}");
            assert_eq!(line.len(), lines[0].len(), "{line}");
        }
    }

    #[test]
    fn a_name_of_any_length_is_wrapped_and_commands_no_terminal() {
        let name = "\x1b[2J".to_owned() + &"long/".repeat(50);
        let layout = Layout::new(80, true, [name.as_str()].into_iter());
        let text = layout.scenario(Exit::Held, Seconds::ZERO, &name, "1 passed");
        assert!(text.lines().all(|line| measure_text_width(line) <= 80), "{text}");
        assert!(text.ends_with("1 passed") && !text.contains("\x1b[2J"), "{text}");
    }
}

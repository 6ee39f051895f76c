//! Renders the detail of a failure, which is text for a terminal. Its table becomes one that fits any width.

use maud::{Html, html};
use zipnet_reports_format::words::printable;

use super::verbatim;

/// How the line above the table of settings begins.
const HEADING: &str = "what the running nodes use";

pub(super) fn render(detail: &str) -> Html {
    let lines: Vec<_> = detail.lines().collect();
    let Some(heading) = lines.iter().position(|line| line.starts_with(HEADING)) else {
        return verbatim(detail);
    };
    let (rows, count) = rows(&lines[heading + 1..]);
    let rest = &lines[heading + 1 + count..];
    html! {
        (verbatim(&lines[..=heading].join("\n")))
        table class="settings" {
            @for (is_marked, cells) in rows {
                tr.changed[is_marked] {
                    td { @if is_marked { "*" } }
                    @for cell in cells { td { (printable(&cell)) } }
                }
            }
        }
        @if !rest.is_empty() { (verbatim(&rest.join("\n"))) }
    }
}

/// The rows with which these lines begin, and how many lines they take. A row has a mark and three aligned columns. A
/// line with an empty first column continues the row above.
fn rows(lines: &[&str]) -> (Vec<(bool, [String; 3])>, usize) {
    let first: Vec<_> = lines.first().into_iter().flat_map(|line| line.chars()).collect();
    let mut starts = (3..first.len()).filter(|at| first[at - 2..*at] == [' '; 2] && first[*at] != ' ');
    let (Some(second), Some(third)) = (starts.next(), starts.next()) else { return (Vec::new(), 0) };
    let (mut rows, mut count) = (Vec::<(bool, [String; 3])>::new(), 0);
    for line in lines {
        let cells = [(2, second), (second, third), (third, usize::MAX)]
            .map(|(from, to)| String::from_iter(line.chars().take(to).skip(from)).trim().to_owned());
        // The list of actions, which may follow, is indented too. Its lines begin with a time.
        let is_row =
            (line.starts_with("* ") || line.starts_with("  ")) && !cells[0].starts_with(char::is_numeric);
        match rows.last_mut() {
            _ if !is_row => break,
            Some((_, above)) if cells[0].is_empty() => {
                for (cell, more) in above.iter_mut().zip(cells) {
                    *cell = format!("{cell} {more}").trim().to_owned();
                }
            }
            Some(_) | None => rows.push((line.starts_with('*'), cells)),
        }
        count += 1;
    }
    (rows, count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_cells_are_joined_and_the_actions_stay_text() {
        let detail = "\
what the running nodes use (* marks a difference):
* pins  server-1 (not  client-1,
        running)       client-3
  pins  server-2       client-2
  12.000 s  stop server-1";
        let page = render(detail).into_string();
        assert!(
            page.contains("<td>pins</td><td>server-1 (not running)</td><td>client-1, client-3</td>"),
            "{page}"
        );
        assert!(
            page.ends_with("<td>client-2</td></tr></table><pre>  12.000 s  stop server-1\n</pre>"),
            "{page}"
        );
    }
}

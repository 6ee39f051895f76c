//! Lays out the table of what the nodes use.

use textwrap::{Options, WordSplitter};
use zipnet_reports_format::words::counted_len;

/// A terminal has 80 columns, and a failure is indented by 8.
const WIDTH: usize = 72;

/// The fewest columns that are left for the nodes.
const NODES_MIN: usize = 20;

/// The most rows that are shown.
const ROWS_MAX: usize = 14;

/// A group of nodes that use the same thing.
pub(super) struct Row {
    pub(super) is_marked: bool,
    pub(super) what: &'static str,
    pub(super) value: String,
    pub(super) nodes: String,
}

/// The rows of each kind of setting that differs between nodes or has a flaw.
pub(super) struct Table(pub(super) Vec<Row>);

impl Table {
    /// Its lines, each with a line end before it. Long cells are wrapped within their column.
    pub(super) fn lines(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        let (rows, left_out) = self.0.split_at(self.0.len().min(ROWS_MAX));
        let titles =
            Row { is_marked: false, what: "setting", value: "value".to_owned(), nodes: "used by".to_owned() };
        let rows = Vec::from_iter([&titles].into_iter().chain(rows));
        let widest = |of: fn(&Row) -> &str| rows.iter().map(|row| of(row).chars().count()).max().unwrap_or(0);
        let first = widest(|row| row.what);
        // The mark and the two gaps take two columns each.
        let room = WIDTH - 6 - first;
        let second = widest(|row| &row.value).min(room - widest(|row| &row.nodes).min(NODES_MIN));
        let mut text = "\nwhat the running nodes use (* marks a difference):".to_owned();
        for row in &rows {
            let (values, nodes) = (wrapped(&row.value, second), wrapped(&row.nodes, room - second));
            for line in 0..values.len().max(nodes.len()) {
                let what = if line == 0 { row.what } else { "" };
                let mark = if line == 0 && row.is_marked { '*' } else { ' ' };
                let [value, nodes] = [&values, &nodes].map(|cell| cell.get(line).map_or("", String::as_str));
                text.push_str(format!("\n{mark} {what:first$}  {value:second$}  {nodes}").trim_end());
            }
        }
        if !left_out.is_empty() {
            text.push_str(&format!("\nand {}", counted_len(left_out.len(), "other row")));
        }
        text
    }
}

/// Breaks a text at spaces, and within a word only if that is wider than the column.
fn wrapped(text: &str, width: usize) -> Vec<String> {
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_of_any_length_stay_in_their_columns() {
        let row = |is_marked, value: &str, nodes: &str| Row {
            is_marked,
            what: "client allow-list",
            value: value.to_owned(),
            nodes: nodes.to_owned(),
        };
        let rows = vec![
            row(true, "client-1..3 (lacks client-4, client-6)", "aggregator-2"),
            row(false, &"x".repeat(40), "server-1..3, aggregator-1, aggregator-3"),
        ];
        let expected = "
what the running nodes use (* marks a difference):
  setting            value                          used by
* client allow-list  client-1..3 (lacks client-4,   aggregator-2
                     client-6)
  client allow-list  xxxxxxxxxxxxxxxxxxxxxxxxxxxxx  server-1..3,
                     xxxxxxxxxxx                    aggregator-1,
                                                    aggregator-3";
        assert_eq!(Table(rows).lines(), expected);
        let many =
            Table(Vec::from_iter((0..20).map(|_| row(true, "none", &"client-1, ".repeat(30))))).lines();
        assert!(many.lines().all(|line| line.len() <= WIDTH) && many.ends_with("and 6 other rows"), "{many}");
    }
}

//! Splits the doc comment of a verb, argument or value into its paragraphs and its example.

const EXAMPLE_START: &str = "```toml";

/// The paragraphs before the example, each as one line.
pub(crate) fn paragraphs(doc: &str) -> Vec<String> {
    let prose = doc.split_once(EXAMPLE_START).map_or(doc, |(prose, _)| prose);
    let one_line = |paragraph: &str| Vec::from_iter(paragraph.split_whitespace()).join(" ");
    prose.trim().split("\n\n").map(one_line).collect()
}

/// The contents of the TOML blocks in a Markdown text.
pub(crate) fn examples(text: &str) -> impl Iterator<Item = &str> {
    text.split(EXAMPLE_START).skip(1).filter_map(|rest| Some(rest.split_once("```")?.0.trim()))
}

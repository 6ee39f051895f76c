//! Folds what a list of log lines repeats.

/// A shorter ending of a line is printed again, because a reference to it would save little.
const SENTENCE_LEN_MIN: usize = 60;

/// How many words of a repeated sentence remain, so that the reader can tell which one it is.
const WORDS_KEPT: usize = 4;

/// Joins lines with equal texts into the first of them, and shortens each sentence that an earlier line or `said` has.
/// A line is a lead, such as its time, and a text.
#[must_use]
pub fn fold_repeats<L>(said: &str, lines: impl IntoIterator<Item = (L, String)>) -> Vec<(L, String)> {
    let mut distinct: Vec<Distinct<L>> = Vec::new();
    for (lead, text) in lines {
        match distinct.iter_mut().find(|line| line.text == text) {
            Some(line) => line.times += 1,
            None => distinct.push(Distinct { lead, text, times: 1 }),
        }
    }

    let mut said = said.to_owned();
    let mut folded = Vec::new();
    for Distinct { lead, text, times } in distinct {
        let short = shortened(&text, &said);
        folded.push((lead, if times > 1 { format!("{short} ({times} times)") } else { short }));
        said.push('\n');
        said.push_str(&text);
    }
    folded
}

struct Distinct<L> {
    lead: L,
    text: String,
    times: usize,
}

/// Cuts the longest ending that follows a colon and was said before. The text may have been cut already.
fn shortened(text: &str, said: &str) -> String {
    let mut parts = text.match_indices(": ").map(|(index, colon)| text.split_at(index + colon.len()));
    let is_repeated =
        |ending: &str| ending.len() >= SENTENCE_LEN_MIN && said.contains(ending.trim_end_matches('…'));
    let Some((head, ending)) = parts.find(|(_, ending)| is_repeated(ending)) else { return text.to_owned() };

    let words = Vec::from_iter(ending.split(' ').take(WORDS_KEPT));
    format!("{head}{} … (as above)", words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_lines_are_counted_and_a_long_sentence_is_said_once() {
        let why = "it does not know the secret: check the variable, and the name of the instance";
        let lines =
            [format!("refused a: {why}"), "up: yes".into(), format!("refused b: {why}"), "up: yes".into()];
        let folded = |said| fold_repeats(said, (1..).zip(lines.clone()));

        let expected = [
            (1, format!("refused a: {why}")),
            (2, "up: yes (2 times)".to_owned()),
            (3, "refused b: it does not know … (as above)".to_owned()),
        ];
        assert_eq!(folded(""), expected);
        assert_eq!(folded(why)[0].1, "refused a: it does not know … (as above)");
    }
}

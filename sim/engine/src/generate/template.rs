//! The notation of the table: scenario text with placeholders.
//!
//! | notation | meaning |
//! | --- | --- |
//! | `a; b` | two actions |
//! | `<a\|b\|c>` | one of these |
//! | `<10..5000>` | a number, of which each order of magnitude is equally likely |
//! | `$servers` | nodes, as an argument. An action is left out if there are none |
//! | `@servers` | the same as the value of a variable |

use zipnet_sim_world::random::Random;

use super::instance::Node;

/// The actions of a template. `nodes` resolves the name of a placeholder.
pub(super) fn expand(template: &str, random: &mut Random, nodes: &dyn Fn(&str) -> Vec<Node>) -> Vec<String> {
    let drawn = draw(template, random);
    let actions = drawn.split(';').map(str::trim).filter(|action| !action.is_empty());
    actions.filter_map(|action| with_nodes(action, nodes)).collect()
}

/// Replaces everything in angle brackets.
pub(super) fn draw(mut template: &str, random: &mut Random) -> String {
    let mut text = String::new();
    while let Some((before, rest)) = template.split_once('<') {
        let (choices, after) = rest.split_once('>').expect("the bracket is closed");
        text += before;
        if let Some((least, most)) = choices.split_once("..") {
            let number = |digits: &str| digits.parse().expect("a range has numbers");
            text += &log_uniform(random, number(least), number(most)).to_string();
        } else {
            text += random.pick(&Vec::from_iter(choices.split('|'))).expect("a split is never empty");
        }
        template = after;
    }
    text + template
}

pub(super) fn log_uniform(random: &mut Random, least: u64, most: u64) -> u64 {
    let upper = most >> random.range(0, (most / least).ilog2().into());
    random.range(least.max(upper / 2), upper)
}

fn with_nodes(mut action: &str, nodes: &dyn Fn(&str) -> Vec<Node>) -> Option<String> {
    let mut text = String::new();
    while let Some(start) = action.find(['$', '@']) {
        let (before, placeholder) = action.split_at(start);
        let (sign, rest) = placeholder.split_at(1);
        let end = rest.find(|c: char| !c.is_ascii_lowercase() && c != '_').unwrap_or(rest.len());
        let named = nodes(&rest[..end]);
        text += before;
        text += &if sign == "@" { format!("\"{}\"", names(&named).join(",")) } else { argument(&named)? };
        action = &rest[end..];
    }
    Some(text + action)
}

/// Nodes as the argument of a verb, or `None` if there are none.
pub(super) fn argument(nodes: &[Node]) -> Option<String> {
    match &names(nodes)[..] {
        [] => None,
        [name] => Some(format!("{name:?}")),
        several => Some(format!("{several:?}")),
    }
}

fn names(nodes: &[Node]) -> Vec<String> {
    nodes.iter().map(Node::to_string).collect()
}

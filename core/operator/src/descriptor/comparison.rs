//! What an operator or a member is shown before consenting to a new fingerprint.

use crate::descriptor::summary::{parameter_rows, row};
use zipnet_link::config::descriptor::Descriptor;

use super::changes::operators_only_in;

/// The operators that leave and enter, with their servers, and everything else that changes the fingerprint.
pub(crate) fn differences(old: &Descriptor, new: &Descriptor) -> Vec<String> {
    let mut rows = Vec::new();
    for (verb, one, other) in [("leaves", old, new), ("enters", new, old)] {
        for statement in operators_only_in(one, other) {
            rows.extend([format!("This operator {verb}:"), row("  key", &statement.operator)]);
            for server in &statement.declares.servers {
                rows.push(row("  server", server));
                rows.extend(
                    statement
                        .declares
                        .addresses
                        .get(server)
                        .map(|address| row("    at", &address.escape_debug())),
                );
            }
        }
    }
    let [old, new] = [old, new].map(|descriptor| {
        [vec![row("instance", &descriptor.operators.instance().name())], parameter_rows(descriptor)].concat()
    });
    for (sign, one, other) in [('-', &old, &new), ('+', &new, &old)] {
        rows.extend(one.iter().filter(|row| !other.contains(row)).map(|row| format!("{sign} {row}")));
    }
    rows
}

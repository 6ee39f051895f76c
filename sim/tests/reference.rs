//! The manual lists the commands that `zipnet-sim` has.

#[path = "../../prod/tests/reference/commands.rs"]
#[expect(clippy::disallowed_methods, reason = "`UPDATE=1` makes the test rewrite the page")]
mod commands;

use crate::folder::Folder;
use crate::support::root;

#[test]
fn the_reference_of_commands_is_current() {
    commands::assert_listed("zipnet-sim", |arguments| Folder::at(root()).exits(&arguments.join(" "), 0).out);
}

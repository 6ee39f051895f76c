//! The manual lists the commands that the programs have.

mod commands;

use std::collections::BTreeMap;

use crate::support::run;

#[test]
fn the_reference_of_commands_is_current() {
    for (program, binary) in [("zipnet", "zipnet"), ("zipnet-tdx", "zipnet-tdx"), ("zipnet-server", "server")]
    {
        commands::assert_listed(program, |arguments| {
            let ended = run(binary, arguments, &BTreeMap::new());
            ended.assert_code(0);
            ended.stdout
        });
    }
}

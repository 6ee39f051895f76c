//! Reads `schema`, and refuses the keys that belong to the other version of the format.

use crate::body::Body;
use crate::scenario::Schema;
use crate::value::Int;

const NEEDS_SCHEMA_2: &str = "`schema = 2` for this key";

/// Sets the version with which the rest of the file is read. Returns `None` after an error.
pub(super) fn read(root: &mut Body<'_, '_, '_>) -> Option<Schema> {
    let number = root.take::<Int<1, { Schema::Two as u64 }>>("schema", None);
    if number.is_some_and(|number| number.get() == Schema::One as u64) {
        root.reader.schema = Schema::One;
        root.refuse("end", "`schema = 2`, or `[strict]` as in schema 1");
        for key in ["open", "deployment", "mild_faults"] {
            root.refuse(key, NEEDS_SCHEMA_2);
        }
        return Some(Schema::One);
    }

    root.refuse("strict", "`[end]`, and only if there is something to declare, because every check applies");
    for key in ["recommended", "hardened"] {
        root.refuse(key, "`[deployment]` or nothing, because schema 2 simulates a deployment by default");
    }
    let is_open = root.take::<bool>("open", Some("false"));
    root.reader.is_deployment = is_open != Some(true);
    number.and(is_open).map(|_| Schema::Two)
}

/// The same for the keys of a step.
pub(super) fn refuse_in_step(step: &mut Body<'_, '_, '_>) {
    match step.reader.schema {
        Schema::One => step.refuse("max_pause", NEEDS_SCHEMA_2),
        Schema::Two => step.refuse("hardened", "a file of its own, with `open = true`, for an open instance"),
    }
}

/// The default of `within`. A deployment's rounds are slower, and its messages wait for a random number of them.
pub(super) const fn default_within(schema: Schema) -> &'static str {
    match schema {
        Schema::One => "'60s'",
        Schema::Two => crate::verbs::UNTIL_WITHIN,
    }
}

/// The default of `time_limit`.
pub(super) const fn default_time_limit(schema: Schema) -> &'static str {
    match schema {
        Schema::One => "'10m'",
        Schema::Two => "'1h'",
    }
}

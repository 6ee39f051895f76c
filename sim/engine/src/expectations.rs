//! The `[[expect]]` tables of a scenario, which are checked beside its steps.

pub(crate) use self::eventually::Eventually;
pub(crate) use self::sometimes::Situations;

pub(crate) mod always;
mod eventually;
mod sometimes;

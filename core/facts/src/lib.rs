//! The facts that a node may log: typed, serializable, and without a field for a payload, a key, a pad or a client's
//! network address. Only [`Fact::line`] renders them as text.
//!
//! The crate also holds the other tables that nodes and tools share: [settings](variable), [exit codes](exit),
//! [format versions](formats) and the [rounds of a new deployment](deployment).

#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod change;
pub mod deployment;
pub mod duration;
pub mod exit;
pub mod fact;
pub mod formats;
pub mod guest;
pub mod line;
#[cfg(test)]
mod manual;
pub mod pasted;
pub mod plural;
pub mod refusal;
#[cfg(test)]
mod schema;
pub mod shell;
pub mod text;
pub mod untrusted;
pub mod url;
pub mod variable;

pub use change::Change;
pub use exit::ExitCode;
pub use fact::{Account, Fact, RoundEnd, Stall};
pub use line::{Level, Line};
pub use refusal::{Farewell, Refusal};
pub use variable::{VARIABLES, Variable};

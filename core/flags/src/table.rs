//! Flags that are made from a table, such as that of the variables, and so have no field of their own.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::Deref;

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

/// A group of flags, each of which takes one text.
pub trait Table {
    /// The flags.
    fn arguments() -> impl Iterator<Item = Arg>;
}

/// The values that a table's flags have, by the id of the flag, which is its variable.
#[derive(Debug)]
pub struct Values<T>(BTreeMap<String, String>, PhantomData<T>);

impl<T> Deref for Values<T> {
    type Target = BTreeMap<String, String>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T: Table> FromArgMatches for Values<T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let ids = T::arguments().map(|argument| argument.get_id().to_string());
        let values = ids.filter_map(|id| matches.get_one::<String>(&id).map(|value| (id, value.clone())));
        Ok(Self(values.collect(), PhantomData))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.extend(Self::from_arg_matches(matches)?.0);
        Ok(())
    }
}

impl<T: Table> Args for Values<T> {
    fn augment_args(command: Command) -> Command {
        command.args(T::arguments())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

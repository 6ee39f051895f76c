//! The error type of all commands, and an extension trait that adds context to a [`Result`].
//!
//! Like the errors of the other crates, a [`CliError`] includes its cause in its own text, so it is printed as one
//! message. Each layer of context keeps the layer below as its [`Error::source`].

use std::error::Error;
use std::fmt::{self, Display};
use std::path::Path;

use zipnet_facts::ExitCode;

/// The exit code of a command that has seen neither a success nor a failure.
pub const CANNOT_TELL: u8 = 3;

/// The exit code of a command that ran to its end, or the error that stopped it.
pub type Outcome = Result<u8, CliError>;

type Source = Box<dyn Error + Send + Sync>;

/// Why a command failed. Any error or message converts into it. That conversion is why it cannot implement [`Error`].
#[derive(Debug)]
pub struct CliError {
    /// `None` stands for the program's default.
    code: Option<u8>,
    error: Source,
}

/// Returns a [`CliError`] with a formatted message.
#[macro_export]
macro_rules! bail {
    ($($message:tt)+) => {
        return Err($crate::error::CliError::from(format!($($message)+)))
    };
}
pub use bail;

impl CliError {
    /// Invalid settings. Each mistake is printed as an error of its own.
    pub fn config(mistakes: impl IntoIterator<Item = impl ToString>) -> Self {
        let mistakes = Vec::from_iter(mistakes.into_iter().map(|mistake| mistake.to_string()));
        Self::from(mistakes.join("\nerror: ")).with_code(ExitCode::Config.number())
    }

    /// Overrides the program's default exit code.
    pub fn with_code(self, code: u8) -> Self {
        Self { code: Some(code), ..self }
    }

    /// `CONTEXT: ERROR`.
    pub fn context(self, context: impl Display) -> Self {
        self.wrap(format!("{context}: "), String::new())
    }

    /// `ERROR; ADVICE`.
    pub fn advice(self, advice: impl Display) -> Self {
        self.wrap(String::new(), format!("; {advice}"))
    }

    /// Its exit code, or else `default`.
    pub fn code_or(&self, default: u8) -> u8 {
        self.code.unwrap_or(default)
    }

    fn wrap(self, before: String, after: String) -> Self {
        Self { code: self.code, error: Box::new(Layer { before, source: self.error, after }) }
    }
}

impl<E: Into<Source>> From<E> for CliError {
    fn from(error: E) -> Self {
        Self { code: None, error: error.into() }
    }
}

impl Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

/// Lets tests compare results.
impl PartialEq for CliError {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.to_string() == other.to_string()
    }
}

/// An error with text around it.
#[derive(Debug, thiserror::Error)]
#[error("{before}{source}{after}")]
struct Layer {
    before: String,
    source: Source,
    after: String,
}

/// Adds text to the error of a [`Result`], and keeps that error as the source.
pub trait Context<T>: Sized {
    /// Converts the error, and passes it through `edit`.
    fn edit_error(self, edit: impl FnOnce(CliError) -> CliError) -> Result<T, CliError>;

    /// `CONTEXT: ERROR`.
    fn context(self, context: impl Display) -> Result<T, CliError> {
        self.edit_error(|error| error.context(context))
    }

    /// Like [`Self::context`], for text that is built only after a failure.
    fn with_context(self, context: impl FnOnce() -> String) -> Result<T, CliError> {
        self.edit_error(|error| error.context(context()))
    }

    /// `CONTEXT PATH: ERROR`.
    fn path_context(self, context: &str, path: &Path) -> Result<T, CliError> {
        self.with_context(|| format!("{context} {}", path.display()))
    }

    /// `START ERROR`, for an error whose text continues a sentence.
    fn prefix(self, start: impl Display) -> Result<T, CliError> {
        self.edit_error(|error| error.wrap(format!("{start} "), String::new()))
    }

    /// `failed to ERROR`, for an error whose text begins with a verb.
    fn failed_to(self) -> Result<T, CliError> {
        self.prefix("failed to")
    }

    /// `ERROR; ADVICE`.
    fn advice(self, advice: impl Display) -> Result<T, CliError> {
        self.edit_error(|error| error.advice(advice))
    }

    /// Overrides the program's default exit code.
    fn exit_code(self, code: u8) -> Result<T, CliError> {
        self.edit_error(|error| error.with_code(code))
    }
}

impl<T, E: Into<CliError>> Context<T> for Result<T, E> {
    fn edit_error(self, edit: impl FnOnce(CliError) -> CliError) -> Result<T, CliError> {
        self.map_err(|error| edit(error.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn context_keeps_the_source_and_the_exit_code() {
        let failed: io::Result<()> = Err(io::Error::other("open it"));
        let error =
            failed.exit_code(3).failed_to().path_context("in", Path::new("a")).advice("retry").unwrap_err();
        assert_eq!(error.to_string(), "in a: failed to open it; retry");
        assert_eq!(error.code, Some(3));
        let mut root: &(dyn Error + 'static) = &*error.error;
        while let Some(source) = root.source() {
            root = source;
        }
        assert!(root.is::<io::Error>());
    }
}

//! Reads the variables of the process environment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use zipnet_link::config::ConfigError;
use zipnet_link::config::env_file::PREFIX;

/// The process environment, without unrelated variables that are not valid UTF-8.
///
/// # Errors
/// One for each variable that zipnet reads and that is not valid UTF-8.
pub fn of_process() -> Result<BTreeMap<String, String>, Vec<ConfigError>> {
    take(std::env::vars_os())
}

fn take(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<BTreeMap<String, String>, Vec<ConfigError>> {
    let mut taken = BTreeMap::new();
    let mut mistakes = Vec::new();
    for (name, value) in variables {
        let ours = name.as_bytes().starts_with(PREFIX.as_bytes())
            || ["RUST_LOG", "CREDENTIALS_DIRECTORY"].iter().any(|ours| name == *ours);
        match (name.into_string(), value.into_string()) {
            (Ok(name), Ok(value)) => drop(taken.insert(name, value)),
            (Ok(variable), Err(_)) if ours => mistakes.push(ConfigError::NoText { variable }),
            (Err(name), _) if ours => {
                mistakes.push(ConfigError::NoText { variable: name.to_string_lossy().into_owned() });
            }
            (Ok(_) | Err(_), _) => {}
        }
    }
    if mistakes.is_empty() { Ok(taken) } else { Err(mistakes) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt as _;

    use super::*;

    #[test]
    fn variables_of_others_may_be_anything_and_ours_are_named() {
        let bytes = |text: &[u8]| OsString::from_vec(text.to_vec());
        let foreign = (bytes(b"L\xe9"), bytes(b"x"));
        let odd = (bytes(b"LESSCHARSET"), bytes(b"\xff"));
        let plain = (bytes(b"ZIPNET_INSTANCE"), bytes(b"acme"));
        let taken = take([foreign.clone(), odd.clone(), plain.clone()]).expect("ours is a text");
        assert_eq!(taken, BTreeMap::from([("ZIPNET_INSTANCE".to_owned(), "acme".to_owned())]));
        let secret = (bytes(b"ZIPNET_SECRET"), bytes(b"zq7\xff"));
        let name = (bytes(b"ZIPNET_SECRE\xff"), bytes(b"zq7"));
        let mistakes = take([foreign, odd, plain, secret, name]).expect_err("two are no text");
        let said: Vec<_> = mistakes.iter().map(ToString::to_string).collect();
        assert_eq!(
            said,
            [
                "ZIPNET_SECRET is not valid UTF-8: write it as text",
                "a variable similar to ZIPNET_SECRET is not valid UTF-8: write it as text"
            ]
        );
    }
}

//! Shows URLs without their credentials.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;

/// A URL without its user, password, query and fragment. A path loses only what looks like a query.
#[must_use]
pub fn redacted(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return url
            .split_once('?')
            .filter(|(_, query)| query.contains('='))
            .map_or(url, |(path, _)| path)
            .to_owned();
    };
    // A password may contain unescaped delimiters, and a query an `@`.
    let (public, private) = rest.split_once(['?', '#']).unwrap_or((rest, ""));
    let is_ambiguous = private.contains('@') && !public.contains('/');
    format!("{scheme}://{}", if is_ambiguous { "(hidden)" } else { split_user(public).1 })
}

/// The credentials of a URL's authority, and its host.
#[must_use]
pub fn split_user(authority: &str) -> (Option<&str>, &str) {
    authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_credential_is_shown() {
        for (url, shown) in [
            ("https://u:secret@a.example/x?sig=secret", "https://a.example/x"),
            ("https://u:sec/ret@a.example/x#secret", "https://a.example/x"),
            ("https://a.example/x?id=a@secret", "https://a.example/x"),
            ("https://u:sec?ret@a.example/x", "https://(hidden)"),
            ("a.example/x?sig=secret", "a.example/x"),
            ("/srv/what?", "/srv/what?"),
        ] {
            assert_eq!(redacted(url), shown);
        }
    }
}

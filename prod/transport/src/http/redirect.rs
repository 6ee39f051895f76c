//! Resolves the target of a redirect (RFC 3986, section 5).

use fluent_uri::UriRef;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use ureq::http::Uri;
use zipnet_facts::url::split_user;

/// What servers leave unescaped, although no URL may contain it.
const ILLEGAL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'\\')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// The URL that a `Location` header names. Credentials go only to the same origin.
pub(super) fn target(base: &Uri, location: &[u8]) -> Option<String> {
    let (scheme, authority) = (base.scheme_str()?, base.authority()?.as_str());
    let origin = format!("{scheme}://{}/", split_user(authority).1);
    let base = format!("{origin}{}", percent_encode(base.path().strip_prefix('/')?.as_bytes(), ILLEGAL));
    let location = percent_encode(location, ILLEGAL).to_string();
    // A query plays no part in the resolution, and is often not strictly valid.
    let (reference, query) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    let url = UriRef::parse(reference).ok()?.resolve_against(&fluent_uri::Uri::parse(base).ok()?).ok()?;
    Some(match url.as_str().strip_prefix(&origin) {
        Some(path) => format!("{scheme}://{authority}/{path}{query}"),
        None => format!("{url}{query}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_is_resolved_and_keeps_credentials_only_on_its_origin() {
        let base = Uri::from_static("https://u:p@a.example/x/index?sig=1");
        for (location, url) in [
            ("other", "https://u:p@a.example/x/other"),
            ("../index", "https://u:p@a.example/index"),
            ("./a/../../../b c", "https://u:p@a.example/b%20c"),
            ("?sig[]=2", "https://u:p@a.example/x/index?sig[]=2"),
            ("/y?z", "https://u:p@a.example/y?z"),
            ("https://a.example/y", "https://u:p@a.example/y"),
            ("https://a.example.org/y", "https://a.example.org/y"),
            ("http://a.example/y", "http://a.example/y"),
            ("//[::1]:8/ü", "https://[::1]:8/%C3%BC"),
        ] {
            assert_eq!(target(&base, location.as_bytes()).as_deref(), Some(url));
        }
        assert_eq!(target(&base, b"http://["), None);
    }
}

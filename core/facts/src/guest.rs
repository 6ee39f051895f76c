//! Limits on what the host of a TDX guest may ask of the node inside it.

use crate::variable::AGGREGATOR;

/// The variable that a request to this admin route would override, such as `ZIPNET_AGGREGATOR` for `/approve/<id>`.
///
/// The control channel of a guest refuses the request if that variable is measured with the image. `path` is the path
/// of the request as it was sent, with or without a query.
#[must_use]
pub fn overridden_setting(path: &str) -> Option<&'static str> {
    let command = path.trim_start_matches('/').split(['/', '?', '#']).next()?;
    (command == "approve").then_some(AGGREGATOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_approve_overrides_a_setting() {
        for path in ["/approve/0a1b", "/approve/0a1b?x=1", "/approve", "//approve/0a1b"] {
            assert_eq!(overridden_setting(path), Some("ZIPNET_AGGREGATOR"), "{path}");
        }
        for path in ["", "/", "/status", "/retire/0a1b", "/refuse/approve", "/status?/approve/0a1b"] {
            assert_eq!(overridden_setting(path), None, "{path}");
        }
    }
}

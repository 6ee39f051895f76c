//! Tests the decoding of quotes saved as text, and the fields that can be read without verification.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::json;
use zipnet_tdx::quote::Quote;
use zipnet_tdx::quote::text::{TextError, decode};

use crate::real::{V4, V5};
use crate::scene::Scene;

fn wrapped(text: &str, columns: usize, separator: &str) -> String {
    Vec::from_iter(text.as_bytes().chunks(columns).map(|line| str::from_utf8(line).unwrap())).join(separator)
}

#[test]
fn every_text_form_gives_the_same_bytes() {
    for quote in [V4, V5] {
        let (hex, base64) = (hex::encode(quote), STANDARD.encode(quote));
        let forms = [
            format!("{hex}\n"),
            format!(" 0x{hex}\r\n"),
            format!("0X{}", hex.to_uppercase()),
            wrapped(&hex, 2, " "),
            wrapped(&base64, 76, "\r\n"),
            URL_SAFE_NO_PAD.encode(quote),
            json!({ "quote": format!("0x{hex}"), "event_log": "abcd" }).to_string(),
            format!("{:#}", json!({ "evidence": [{ "rawQuote": base64, "tdx_quote": hex }] })),
            json!({ "quote": quote }).to_string(),
            json!(base64).to_string(),
        ];
        for (number, form) in forms.iter().enumerate() {
            assert_eq!(decode(form).as_deref(), Ok(quote), "form {number}");
        }
    }
}

#[test]
fn other_text_is_refused_with_its_reason() {
    for (text, expected) in [
        (" \n", TextError::Empty),
        ("04000", TextError::OddHex),
        ("0400020g", TextError::Unknown),
        ("404: not found", TextError::Unknown),
        ("{\n\"quote\": \"04", TextError::Json(2)),
        (r#"{"report": "0400"}"#, TextError::NoField),
        (r#"{"quote": [4, 256]}"#, TextError::NoField),
        (r#"[{"quote": "0400"}, {"quote": "0500"}]"#, TextError::SeveralFields),
    ] {
        assert_eq!(decode(text), Err(expected), "{text}");
    }
}

#[test]
fn a_quote_names_its_platform() {
    let scene = Scene::new();
    let named = Quote::read(&scene.bytes()).unwrap().platform();
    assert_eq!(named, Ok((scene.build.fmspc, scene.machine().platform())));
    assert_eq!(Quote::read(V4).unwrap().platform().unwrap().0.to_string(), "b0c06f000000");
}

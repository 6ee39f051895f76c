//! Quotes saved as text: hex, base64, or either of them in JSON.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value;

/// Why a text does not contain a quote. It never repeats the text, which may be a secret given by mistake.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// Nothing but whitespace.
    #[error("it is empty")]
    Empty,
    /// Hex with half a byte at the end.
    #[error("it has an odd number of hex digits; it may be truncated")]
    OddHex,
    /// None of the known encodings.
    #[error("it is text, but not valid hex, base64 or JSON")]
    Unknown,
    /// It starts like JSON, but does not parse.
    #[error("invalid JSON in line {0}")]
    Json(usize),
    /// JSON without a quote.
    #[error("the JSON has no `quote` field with hex, base64 or an array of bytes")]
    NoField,
    /// JSON with different quotes.
    #[error("the JSON has several quotes; save each in its own file")]
    SeveralFields,
}

/// Decodes a quote, without checking its structure.
///
/// Hex may have `0x`, and base64 either alphabet and no padding. Whitespace is ignored. In JSON, the quote is in a field
/// at any depth whose name ends in `quote`, such as `tdx_quote` or `rawQuote`.
///
/// # Errors
/// If the text has none of these forms.
pub fn decode(text: &str) -> Result<Vec<u8>, TextError> {
    if !text.trim_start().starts_with(['{', '[', '"']) {
        return hex_or_base64(text);
    }
    let json: Value = serde_json::from_str(text).map_err(|reason| TextError::Json(reason.line()))?;
    let mut quotes = Vec::new();
    collect(&json, true, &mut quotes);
    quotes.dedup();
    match quotes.pop() {
        None => Err(TextError::NoField),
        Some(quote) if quotes.is_empty() => Ok(quote),
        Some(_) => Err(TextError::SeveralFields),
    }
}

/// Finds the quotes in a JSON value. The parser has limited its depth.
fn collect(value: &Value, may_be_quote: bool, quotes: &mut Vec<Vec<u8>>) {
    match value {
        Value::String(text) if may_be_quote => quotes.extend(hex_or_base64(text)),
        Value::Array(items) if may_be_quote && items.first().is_some_and(Value::is_number) => {
            let bytes = items.iter().map(|item| u8::try_from(item.as_u64()?).ok());
            quotes.extend(bytes.collect::<Option<Vec<u8>>>());
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, may_be_quote, quotes)),
        Value::Object(fields) => {
            for (name, field) in fields {
                collect(field, name.to_ascii_lowercase().ends_with("quote"), quotes);
            }
        }
        _ => {}
    }
}

fn hex_or_base64(text: &str) -> Result<Vec<u8>, TextError> {
    let text: String = text.split_whitespace().collect();
    let digits = text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")).unwrap_or(&text);
    if digits.is_empty() {
        return Err(TextError::Empty);
    }
    // In base64, the header of a TDX quote has letters that are not hex digits.
    if digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return hex::decode(digits).map_err(|_| TextError::OddHex);
    }
    let standard = text.trim_end_matches('=').replace('-', "+").replace('_', "/");
    // Damaged hex is often valid base64, but the base64 of a quote never starts with a digit.
    if standard.starts_with('0') {
        return Err(TextError::Unknown);
    }
    STANDARD_NO_PAD.decode(standard).map_err(|_| TextError::Unknown)
}

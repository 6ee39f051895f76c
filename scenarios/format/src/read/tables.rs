//! Helpers for reading the kinds of table and key that occur throughout a scenario file.

use toml::de::{DeTable, DeValue};

use crate::body::{Argument as _, Body};
use crate::diagnostic::Kind;
use crate::reader::{Place, Reader, Value};
use crate::scenario::Placed;
use crate::verbs::{Verbs, read_call};

/// Reads a required, non-empty description.
pub(super) fn sentence(body: &mut Body<'_, '_, '_>, name: &'static str) -> Option<String> {
    let expected = format!("`{name}`: a sentence that describes this to readers");
    let value = body.required(name, &expected)?;
    let text = String::read(body.reader, value)?;
    if text.trim().is_empty() {
        body.reader.error(Kind::Missing, value.span(), expected, "an empty text");
        return None;
    }
    Some(text)
}

/// The same for a description that may be missing.
pub(super) fn optional_sentence(body: &mut Body<'_, '_, '_>, name: &'static str) -> Option<Option<String>> {
    match body.value(name) {
        Some(_) => sentence(body, name).map(Some),
        None => Some(None),
    }
}

/// A table that may be missing.
pub(super) fn one<T>(
    body: &mut Body<'_, '_, '_>,
    name: &'static str,
    read: impl FnOnce(&mut Body<'_, '_, '_>) -> Option<T>,
) -> Option<Option<T>> {
    let Some(value) = body.value(name) else {
        return Some(None);
    };
    let mut table = Body::of(body.reader, value, &format!("a table `[{name}]`"))?;
    let read = read(&mut table);
    table.finish();
    read.map(Some)
}

/// A table whose keys all have defaults. A missing one is read as an empty one.
pub(super) fn one_or_defaults<T>(
    body: &mut Body<'_, '_, '_>,
    name: &'static str,
    read: impl Fn(&mut Body<'_, '_, '_>) -> Option<T>,
) -> Option<T> {
    one(body, name, &read)?.or_else(|| read(&mut Body::new(body.reader, &DeTable::new(), 0..0)))
}

/// The tables of `[[name]]`.
pub(super) fn each<T>(
    body: &mut Body<'_, '_, '_>,
    name: &'static str,
    mut read: impl FnMut(&mut Body<'_, '_, '_>, Place) -> Option<T>,
) -> Option<Vec<T>> {
    let Some(value) = body.value(name) else {
        return Some(Vec::new());
    };
    let DeValue::Array(items) = value.get_ref() else {
        body.reader.wrong_type(value, format!("tables `[[{name}]]`"));
        return None;
    };
    let read_table = |item| {
        let mut table = Body::of(body.reader, item, &format!("a table `[[{name}]]`"))?;
        let place = table.reader.place(item.span().start);
        let read = read(&mut table, place);
        table.finish();
        read
    };
    // Every table is read, so that every table's errors are reported.
    let all: Vec<Option<T>> = items.iter().map(read_table).collect();
    all.into_iter().collect()
}

/// An id in kebab case.
pub(super) fn id(body: &mut Body<'_, '_, '_>) -> Option<String> {
    let expected = "`id`: lower-case letters, digits and hyphens";
    let value = body.required("id", expected)?;
    let id = String::read(body.reader, value)?;
    let plain = id.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
    if id.is_empty() || id.len() > 64 || !plain {
        let found = format!("the text \"{}\"", id.escape_debug());
        body.reader.error(Kind::UnknownId, value.span(), expected, found);
        return None;
    }
    Some(id)
}

/// One table of a verb, or a list of such tables.
pub(super) fn calls<'a, 't>(value: Option<&'a Value<'t>>) -> Vec<&'a Value<'t>> {
    let Some(value) = value else { return Vec::new() };
    value.get_ref().as_array().map_or_else(|| vec![value], |items| items.iter().collect())
}

/// The verbs of a list, all of them read and given to `fits` even after an error.
pub(super) fn placed<V: Verbs>(
    body: &mut Body<'_, '_, '_>,
    key: &'static str,
    place: &str,
    fits: fn(&mut Reader<'_>, &Value<'_>, &V),
) -> Option<Vec<Placed<V>>> {
    let read: Vec<Option<Placed<V>>> = calls(body.value(key))
        .into_iter()
        .map(|call| {
            let (place, verb, ()) = read_call(body.reader, call, place, |_| Some(()))?;
            fits(body.reader, call, &verb);
            Some(Placed { place, verb })
        })
        .collect();
    read.into_iter().collect()
}

/// The single verb in the `do` of a workload or fault.
pub(super) fn act<V: Verbs>(body: &mut Body<'_, '_, '_>, place: &str) -> Option<V> {
    let names: Vec<&str> = V::table().iter().map(|verb| verb.name).collect();
    let value = body.required("do", &format!("`do` with one of {}", names.join(", ")))?;
    read_call(body.reader, value, place, |_| Some(())).map(|(_, verb, ())| verb)
}

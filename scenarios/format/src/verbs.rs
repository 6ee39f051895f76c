//! The table of verbs, which generates their enums, their parser and their part of the JSON Schema.
//!
//! The doc comments inside `verbs!` become the schema descriptions that editors show. Their first paragraphs
//! are the entries of `docs/reference/scenario-format.md` and `docs/internals/scenario-language.md`, and the properties
//! in `docs/reference/simulator.md`. A verb's comment ends with an example, which a test parses. Only a property
//! without arguments needs none.

use toml::de::DeValue;

use crate::argument::StepId;
use crate::body::{Argument, Body, Shape};
use crate::diagnostic::Kind;
use crate::reader::{Place, Reader, Value};
use crate::value::Span;

/// A verb of a place, as the documentation and the schema show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verb {
    /// Its name, the key in the file.
    pub name: &'static str,
    /// Its doc comment, in Markdown: a summary, any details, and an example.
    pub doc: &'static str,
    /// The arguments that it accepts.
    pub arguments: Vec<Row>,
}

/// An argument of a verb.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The key.
    pub name: &'static str,
    /// What it means.
    pub doc: &'static str,
    /// Its type, unit and range.
    pub shape: Shape,
    /// The default value as TOML, if there is one.
    pub default: Option<&'static str>,
    /// Whether the key must be there.
    pub required: bool,
}

/// The verbs of a place in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlaceTable {
    /// The key that accepts the verbs, for example `step.do`.
    pub name: &'static str,
    /// The arguments that every verb of this place has besides its own.
    pub common: Vec<Row>,
    /// The verbs.
    pub verbs: Vec<Verb>,
}

/// What a place in the file accepts: one of several verbs.
pub(crate) trait Verbs: Sized {
    fn table() -> Vec<Verb>;
    /// Reads the arguments of the verb with this name; `None` after an error.
    fn read(name: &str, body: &mut Body<'_, '_, '_>) -> Option<Self>;
    fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Self;
    /// The verb's name and its arguments as TOML.
    fn write(&self) -> (&'static str, Vec<(String, String)>);
}

macro_rules! default_of {
    () => {
        None
    };
    ($default:literal) => {
        Some($default)
    };
}

macro_rules! verbs {
    ($(#[doc = $doc:literal])+ $Enum:ident $(, described by $describe:ident)? { $(
        $(#[doc = $vdoc:literal])+
        $Verb:ident = $name:literal { $(
            $(#[doc = $adoc:literal])+
            $arg:ident : $Type:ty $(= $default:literal)?,
        )* }
    )+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $Enum { $(
            $(#[doc = $vdoc])+
            $Verb { $( $(#[doc = $adoc])+ $arg: $Type, )* },
        )+ }

        impl $Enum {
            /// The verb's name in the file.
            #[must_use]
            pub const fn verb(&self) -> &'static str {
                match self { $( Self::$Verb { .. } => $name, )+ }
            }
        }

        impl Verbs for $Enum {
            fn table() -> Vec<Verb> {
                vec![$( Verb {
                    name: $name,
                    doc: concat!($($vdoc, "\n"),+).trim(),
                    arguments: vec![$(
                        row::<$Type>(plain(stringify!($arg)), concat!($($adoc, "\n"),+), default_of!($($default)?)),
                    )*],
                }, )+]
                $( .into_iter().map($describe).collect() )?
            }

            fn read(name: &str, body: &mut Body<'_, '_, '_>) -> Option<Self> {
                match name {
                    $( $name => {
                        $( let $arg = body.take::<$Type>(plain(stringify!($arg)), default_of!($($default)?)); )*
                        Some(Self::$Verb { $( $arg: $arg?, )* })
                    } )+
                    _ => None,
                }
            }

            fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Self {
                match self { $(
                    Self::$Verb { $( $arg, )* } => {
                        $( let $arg = $arg.resolve(draw); )*
                        Self::$Verb { $( $arg, )* }
                    }
                )+ }
            }

            fn write(&self) -> (&'static str, Vec<(String, String)>) {
                match self { $(
                    Self::$Verb { $( $arg, )* } => {
                        let arguments: Vec<(&str, Option<String>)> =
                            vec![$( (plain(stringify!($arg)), $arg.write()), )*];
                        ($name, written(arguments))
                    }
                )+ }
            }
        }
    };
}

// These come after the macros that they use.
mod action_kinds;
mod actions;
mod background;
mod checks;
mod conditions;
mod expectations;

pub use self::actions::Do;
pub use self::background::{FaultDo, WorkloadDo};
pub use self::checks::Check;
pub use self::conditions::Condition;
pub use self::expectations::{Always, Sometimes};

/// One row of the table of verbs for an argument.
fn row<A: Argument>(name: &'static str, doc: &'static str, default: Option<&'static str>) -> Row {
    let required = default.is_none() && A::absent().is_none();
    let shape: Shape = A::shape();
    Row { name, doc: doc.trim(), shape, default, required }
}

/// A field's name without the raw identifier prefix `r#`.
fn plain(name: &'static str) -> &'static str {
    name.strip_prefix("r#").unwrap_or(name)
}

fn written(arguments: Vec<(&str, Option<String>)>) -> Vec<(String, String)> {
    arguments.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

/// The default timeout of an `until`.
pub(crate) const UNTIL_WITHIN: &str = "'3m'";

/// The verbs that are valid in `do`, `until`, `check`, `always`, `eventually` and `sometimes`.
#[must_use]
pub fn tables() -> Vec<PlaceTable> {
    let within = row::<Span>("within", "How long to wait for the condition.", Some(UNTIL_WITHIN));
    let after = row::<Option<StepId>>(
        "after",
        "The step at whose end the timeout starts, by default the last one.",
        None,
    );
    let during = row::<Option<StepId>>(
        "during",
        "The step during which the event must occur. If omitted, it may occur at any time.",
        None,
    );
    let place = |name, common, verbs| PlaceTable { name, common, verbs };
    vec![
        place("step.do", vec![], Do::table()),
        place("step.until", vec![within.clone()], Condition::table()),
        place("step.check", vec![], Check::table()),
        place("workload.do", vec![], WorkloadDo::table()),
        place("fault.do", vec![], FaultDo::table()),
        place("expect.always", vec![], Always::table()),
        place("expect.eventually", vec![within, after], Condition::table()),
        place("expect.sometimes", vec![during], Sometimes::table()),
    ]
}

/// Reads `{ verb = { … } }`. `common` takes the arguments that every verb of the place has.
pub(crate) fn read_call<V: Verbs, C>(
    reader: &mut Reader<'_>,
    value: &Value<'_>,
    place: &str,
    common: impl FnOnce(&mut Body<'_, '_, '_>) -> Option<C>,
) -> Option<(Place, V, C)> {
    let DeValue::Table(table) = value.get_ref() else {
        reader.wrong_type(value, format!("a verb of `{place}` as `verb = {{ … }}`"));
        return None;
    };
    let verbs = V::table();
    let mut known = None;
    let mut keys: Vec<_> = table.iter().collect();
    keys.sort_by_key(|(key, _)| key.span().start);
    for (key, body) in keys {
        let name: &str = key.get_ref();
        if !verbs.iter().any(|verb| verb.name == name) {
            let (expected, all) = (format!("a verb of `{place}`"), tables());
            let elsewhere = all.iter().filter(|other| other.verbs.iter().any(|verb| verb.name == name));
            let elsewhere: Vec<_> = elsewhere.map(|other| format!("`{}`", other.name)).collect();
            if elsewhere.is_empty() {
                let known = verbs.iter().map(|verb| verb.name);
                reader.unknown(Kind::UnknownVerb, key.span(), &expected, name, known);
            } else {
                let found = format!("`{name}`, which is a verb of {}", elsewhere.join(" and "));
                reader.error(Kind::UnknownVerb, key.span(), expected, found);
            }
        } else if known.is_some() {
            let expected = "one verb per table; use a list for several";
            reader.error(Kind::UnknownKey, key.span(), expected, format!("a second verb `{name}`"));
        } else {
            known = Some((key, body));
        }
    }
    let Some((key, value)) = known else {
        if table.is_empty() {
            reader.error(Kind::Missing, value.span(), format!("a verb of `{place}`"), "an empty table");
        }
        return None;
    };
    let body = Body::of(reader, value, &format!("the arguments of `{}`", key.get_ref()))?;
    // A table that is only implied by `do.stop.node = …` has no place of its own.
    let mut body = body.at(key.span());
    let place = body.reader.place(key.span().start);
    let common = common(&mut body);
    let verb = V::read(key.get_ref(), &mut body);
    body.finish();
    Some((place, verb?, common?))
}

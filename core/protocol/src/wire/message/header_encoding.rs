//! Serialization and `Debug` output of [`Header`]. Only a coded instance's header is followed by its optional repeat,
//! so the headers of slot instances stay compatible with earlier releases.

use core::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Header;

/// A header without its repeat, as the derived functions encode it.
#[derive(Serialize)]
struct Borrowed<'a>(#[serde(with = "Header")] &'a Header);

#[derive(Deserialize)]
struct Owned(#[serde(with = "Header")] Header);

impl Serialize for Header {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.params.code() {
            None => Borrowed(self).serialize(serializer),
            Some(_) => (Borrowed(self), self.repeat).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Header {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(HeaderVisitor)
        } else {
            deserializer.deserialize_tuple(2, HeaderVisitor)
        }
    }
}

struct HeaderVisitor;

impl<'de> Visitor<'de> for HeaderVisitor {
    type Value = Header;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a round header")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Header, A::Error> {
        Header::deserialize(MapAccessDeserializer::new(map))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Header, A::Error> {
        let Owned(mut header) = seq.next_element()?.ok_or_else(|| A::Error::invalid_length(0, &self))?;
        if header.params.code().is_some() {
            header.repeat = seq.next_element()?.ok_or_else(|| A::Error::invalid_length(1, &self))?;
        }
        Ok(header)
    }
}

impl fmt::Debug for Header {
    /// Traces hold this text, so `repeat` appears only if it is set.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("Header");
        fields
            .field("log", &self.log)
            .field("round", &self.round)
            .field("nonce", &self.nonce)
            .field("group", &self.group)
            .field("params", &self.params)
            .field("previous", &self.previous)
            .field("servers", &self.servers)
            .field("clients", &self.clients)
            .field("min_participants", &self.min_participants)
            .field("aggregator", &self.aggregator);
        if let Some(repeat) = &self.repeat {
            fields.field("repeat", repeat);
        }
        fields.finish()
    }
}

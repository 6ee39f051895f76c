//! Test vectors of the coded layout: at least one for each line of the table of verdicts.

use serde_json::{Value, json};
use zipnet_core::layout::coded::{Code, DIRECTORY_BYTES, Decoded, Entry, LotRange, decode};

use super::{check, hex};
use crate::primitives::coded::{HEADER, Messages, dependent, message, messages, rows, sum};

#[derive(Clone)]
struct Case {
    code: Code,
    lots: LotRange,
    written: Messages,
    /// The offsets of the bytes whose lowest bit is flipped after writing.
    flipped: Vec<usize>,
}

impl Case {
    fn new(row_bytes: u32, max_message_bytes: u32, written: Messages) -> Self {
        let code = Code::new(row_bytes, max_message_bytes).expect("the parameters are valid");
        Self { code, lots: LotRange::ALL, written, flipped: Vec::new() }
    }

    fn flip(&self, offsets: impl IntoIterator<Item = usize>) -> Self {
        Self { flipped: offsets.into_iter().collect(), ..self.clone() }
    }

    fn vector(&self) -> Vec<u8> {
        let mut vector = sum(&self.code, &self.written);
        self.flipped.iter().for_each(|offset| vector[*offset] ^= 1);
        vector
    }

    fn json(&self, name: &str, expected: &str) -> Value {
        let vector = self.vector();
        let (verdict, entries, delivered) = match decode(&self.code, &HEADER, self.lots, &vector) {
            Decoded::Unreadable => ("unreadable", vec![], vec![]),
            Decoded::Garbled => ("garbled", vec![], vec![]),
            Decoded::Full(entries) => ("full", entries, vec![]),
            Decoded::Delivered { entries, messages } => ("delivered", entries, messages),
        };
        assert_eq!(verdict, expected, "{name}");
        let digits = |entry: &Entry| format!("{:016x}", entry.0);
        let lines = |messages: &Messages| -> Vec<_> {
            messages.iter().map(|(entry, bytes)| format!("{}:{}", digits(entry), hex(bytes))).collect()
        };
        json!({
            "name": name,
            "row_bytes": self.code.row_bytes(),
            "max_message_bytes": self.code.max_message_bytes(),
            "lots": [self.lots.start, self.lots.end],
            "written": lines(&self.written),
            "flipped": self.flipped,
            "vector_blake3": hex(blake3::hash(&vector).as_bytes()),
            "verdict": verdict,
            "entries": entries.iter().map(digits).collect::<Vec<_>>(),
            "delivered": lines(&delivered),
        })
    }
}

#[test]
fn coded() {
    let hello = Case::new(2, 8, vec![message(0x0123_4567_89ab, b"hello".to_vec())]);
    let mut complete = hello.json("one message, with the complete vector", "delivered");
    complete["vector"] = hex(&hello.vector()).into();

    let mixed = [messages([0, 16, 17, 240]), vec![message(1, b"zeros\0\0".to_vec())]].concat();
    let two = Case::new(5, 40, vec![message(7, b"a".to_vec()), message(9, b"b".to_vec())]);
    // Flips a bit in the first message's pieces. Byte 16 is the message, and padding follows.
    let altered = |byte: usize| {
        let rows = rows(two.written[0].0, byte / 5);
        two.flip(rows.into_iter().map(|row| DIRECTORY_BYTES + row * 5 + byte % 5))
    };
    let equal = vec![message(7, b"a".to_vec()), message(7, b"b".to_vec())];
    let (code, written) = dependent();
    let several = Case { code, written, ..hello };
    let cases = [
        complete,
        Case::new(32, 1024, vec![]).json("no message", "delivered"),
        Case::new(32, 1024, mixed).json("mixed lengths with the default parameters", "delivered"),
        Case::new(1, 448, messages([200, 232])).json("464 pieces", "delivered"),
        altered(0).json("a wrong tag", "delivered"),
        altered(19).json("nonzero padding", "delivered"),
        Case::new(16, 1, messages([0; 128])).json("128 entries", "unreadable"),
        two.flip([1016]).json("a flipped bit in the last sum", "unreadable"),
        Case::new(8, 4, vec![(Entry::new(7, 5), vec![1; 4])]).json("an overlong entry", "garbled"),
        Case { lots: LotRange { start: 7, end: 9 }, ..two.clone() }.json("a lot out of range", "garbled"),
        Case::new(1, 448, messages([200, 233])).json("465 pieces", "full"),
        two.flip([DIRECTORY_BYTES]).json("a flipped bit in the body", "garbled"),
        Case::new(5, 40, equal).json("two messages with the same entry", "garbled"),
        several.flip([DIRECTORY_BYTES]).json("dependent columns and no solution", "garbled"),
        several.json("dependent columns and several solutions", "full"),
    ];
    let comment = "docs/protocol-coded.md. Messages are entry:bytes in hexadecimal. A vector is the XOR of the written \
                   messages, with the lowest bit flipped at the given offsets. The range of lots is half-open.";
    check("coded.json", &json!({ "_comment": comment, "header": hex(&HEADER.0), "cases": cases }));
}

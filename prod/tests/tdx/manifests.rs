//! `zipnet-tdx manifest new`: adding, pinning and dropping images.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::Ended;
use crate::tdx::{MR_TD, done, real, tool};

const DATES: [&str; 4] = ["--not-before", "2025-01-01", "--not-after", "2027-01-01"];

fn digits(digit: u8) -> String {
    digit.to_string().repeat(96)
}

/// The folders `old` and `new` as `image build` writes them, and the manifest `both.json`. The real quote runs `old`.
struct Images(TempDir);

impl Images {
    fn new(names: [&str; 2]) -> Self {
        let this = Self(TempDir::new().unwrap());
        let images = [
            ("old", [MR_TD.to_owned(), digits(2)], "2025-01-01"),
            ("new", [digits(3), digits(4)], "2025-02-01"),
        ];
        for (name, (folder, [first, second], from)) in names.into_iter().zip(images) {
            let release = |order, mr_td| {
                let label = format!("{name} {order}");
                json!({ "label": label, "mr_td": mr_td, "not_before": from, "not_after": "2027-01-01" })
            };
            let releases = json!([release("page-by-page", &first), release("adds-first", &second)]);
            fs::create_dir(this.file(folder)).unwrap();
            for (file, text) in [
                ("releases.json", releases.to_string()),
                ("mrtd.hex", format!("page-by-page  {first}\nadds-first    {second}\n")),
                ("mrtd-plain.hex", first),
                ("registers.json", json!({ "rtmr1": digits(5), "rtmr2": digits(6) }).to_string()),
            ] {
                fs::write(this.file(&format!("{folder}/{file}")), text).unwrap();
            }
        }
        let [old, new] = ["old/releases.json", "new/releases.json"].map(|name| this.file(name));
        this.keep(&tool(&["manifest", "new", "--releases", &old, "--releases", &new]));
        this
    }

    fn file(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }

    fn keep(&self, draft: &Ended) {
        fs::write(self.file("both.json"), &draft.assert_code(0).stdout).unwrap();
    }

    fn next(&self, more: &[&str]) -> Ended {
        tool(&[&["manifest", "new", "--from", &self.file("both.json")], more].concat())
    }
}

/// One field of every release.
fn column(draft: &Ended, name: &str) -> Value {
    let manifest = draft.assert_code(0).json();
    manifest["releases"].as_array().unwrap().iter().map(|release| release[name].clone()).collect()
}

#[test]
fn both_mr_td_files_are_accepted() {
    let new =
        |text: String| tool(&[&["manifest", "new", "--release", &format!("v1={text}")], &DATES[..]].concat());
    for plain in [MR_TD.to_owned(), format!("\u{feff}0x{}\r", MR_TD.to_uppercase())] {
        assert_eq!(column(&new(plain), "mr_td"), json!([MR_TD]));
    }
    let both = new(format!("page-by-page  {MR_TD}\r\nadds-first    {}", digits(2)));
    assert_eq!(column(&both, "mr_td"), json!([MR_TD, digits(2)]));
    assert_eq!(column(&both, "label"), json!(["v1 page-by-page", "v1 adds-first"]));
    assert_eq!((both.stderr.as_str(), &both.json()["format"]), ("", &json!(1)));
    for wrong in [String::new(), "page-by-page".to_owned(), format!("{MR_TD}\n{}", digits(2))] {
        new(wrong).assert_code(78).assert_stderr("expected 96 hexadecimal digits");
    }
}

#[test]
fn an_image_is_dropped_in_both_page_orders() {
    let images = Images::new(["a", "b"]);
    let files =
        ["old", "old/releases.json", "old/mrtd.hex", "old/mrtd-plain.hex"].map(|name| images.file(name));
    for image in files.iter().map(String::as_str).chain([MR_TD, "a"]) {
        let draft = images.next(&["--drop", image]);
        assert_eq!(column(&draft, "mr_td"), json!([digits(3), digits(4)]), "{image}");
        assert_eq!(draft.stderr, "dropped a page-by-page\ndropped a adds-first\n");
    }
    let one_order = images.next(&["--drop", "a adds-first"]);
    assert_eq!(column(&one_order, "mr_td"), json!([MR_TD, digits(3), digits(4)]));
    for unknown in ["c", &digits(9)] {
        let draft = images.next(&["--drop", unknown]);
        draft.assert_code(65).assert_stderr("names no release").assert_stderr("\"b adds-first\"");
        assert_eq!(draft.stdout, "");
    }
}

#[test]
fn a_label_cannot_reorder_the_terminal_output() {
    let images = Images::new(["old", "a\u{202e}b"]);
    let shown = done(&["manifest", "show", &images.file("both.json")]);
    assert!(shown.contains("a\\u{202e}b") && !shown.contains('\u{202e}'), "{shown}");
}

#[test]
fn images_with_one_label_cause_a_warning_and_are_dropped_separately() {
    let images = Images::new(["server", "server"]);
    images
        .next(&[])
        .assert_code(0)
        .assert_stderr("several MR_TD values have the label \"server adds-first\"");
    assert_eq!(column(&images.next(&["--drop", MR_TD]), "mr_td"), json!([digits(3), digits(4)]));
}

#[test]
fn rtmr0_is_pinned_for_both_page_orders_and_survives_a_renewal() {
    let (images, quote) = (Images::new(["a", "b"]), real("v4_td10.quote.bin"));
    let shown: Value = serde_json::from_str(&done(&["quote", "show", &quote, "--format", "json"])).unwrap();
    let pinned = json!([shown["rtmr"][0], digits(7)]);
    let draft = images.next(&["--rtmr0", &quote, "--rtmr0", &format!("a={}", digits(7)), "--rtmr0", &quote]);
    assert_eq!(column(&draft, "rtmr0"), json!([pinned, pinned, null, null]));
    assert_eq!(draft.assert_stderr("\"b adds-first\" accepts any RTMR0").json()["format"], 2);

    images.keep(&draft);
    let renewed = images.next(&["--releases", &images.file("old/releases.json")]);
    assert_eq!(column(&renewed, "rtmr0"), json!([null, null, pinned, pinned]));
    let added = images.next(&["--releases", &images.file("new/releases.json"), "--rtmr0", &digits(8)]);
    assert_eq!(column(&added, "rtmr0"), json!([pinned, pinned, [digits(8)], [digits(8)]]));

    images.next(&["--rtmr0", &digits(8)]).assert_code(65).assert_stderr("RTMR0 differs by image");
    images.next(&["--rtmr0", "1234"]).assert_code(65).assert_stderr("neither an existing quote file");
    images.next(&["--drop", "a", "--rtmr0", &quote]).assert_code(65).assert_stderr("is for no release");
}

#[test]
fn predicted_registers_are_pinned_only_on_request() {
    let images = Images::new(["a", "b"]);
    assert_eq!(column(&images.next(&[]), "rtmr1"), json!([null, null, null, null]));
    let draft = images.next(&["--releases", &images.file("new/releases.json"), "--pin-registers"]);
    assert_eq!(column(&draft, "rtmr1"), json!([null, null, digits(5), digits(5)]));
    assert_eq!(column(&draft, "rtmr2"), json!([null, null, digits(6), digits(6)]));
}

#[test]
fn a_pinned_image_keeps_its_pins_when_it_gets_a_new_date() {
    let images = Images::new(["a", "b"]);
    images.keep(&images.next(&["--releases", &images.file("new"), "--pin-registers"]));
    let draft = images.next(&["--releases", &images.file("new"), "--not-after", "2026-03-01"]);
    assert_eq!(column(&draft, "rtmr1"), json!([null, null, digits(5), digits(5)]));
    assert_eq!(column(&draft, "not_after")[3], "2026-03-01T00:00:00Z");
}

#[test]
fn a_grace_period_gets_an_end_date() {
    let draft = tool(&["manifest", "new", "--grace-until", "2026-06-01"]).json();
    assert_eq!(draft["grace_until"], "2026-06-01T00:00:00Z");
    assert_eq!(draft["accepted_statuses"], json!(["UpToDate", "OutOfDate"]));
}

#[test]
fn dates_apply_to_the_named_image_and_are_never_ignored() {
    let images = Images::new(["v1", "v2"]);
    let draft = images.next(&["--releases", &images.file("old"), "--not-after", "2026-03-01"]).json();
    let ends = |name: &str| -> Vec<_> {
        let releases = draft["releases"].as_array().unwrap().iter();
        let named = releases.filter(|release| release["label"].as_str().unwrap().starts_with(name));
        named.map(|release| release["not_after"].as_str().unwrap()).collect()
    };
    assert_eq!([ends("v1"), ends("v2")], [["2026-03-01T00:00:00Z"; 2], ["2027-01-01T00:00:00Z"; 2]]);
    images.next(&["--not-after", "2026-03-01"]).assert_code(65).assert_stderr("name the image");
}

//! The properties about which a verdict says nothing.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::RunResult;

/// The properties that some runs have not checked, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Unchecked {
    /// Those that were switched off in at least one run.
    pub off: BTreeSet<String>,
    /// The others that had no case in any run.
    pub without_case: BTreeSet<String>,
    /// Those that say nothing about the nodes of the previous release.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub previous_unjudged: BTreeSet<String>,
    /// Those that apply only some of their rules to these nodes.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub previous_partly_judged: BTreeSet<String>,
    /// The known faults of the previous release that were waived, each as a property, a node and a reason.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub previous_waived: BTreeSet<String>,
}

impl Unchecked {
    /// What these runs have not checked.
    pub fn of<'a>(runs: impl IntoIterator<Item = &'a RunResult>) -> Self {
        let (mut off, mut without_case, mut with_case) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut unchecked = Self::default();
        for run in runs {
            if let Some(previous) = &run.previous_release {
                unchecked.previous_unjudged.extend(previous.unjudged.iter().cloned());
                unchecked.previous_partly_judged.extend(previous.partly_judged.iter().cloned());
                unchecked.previous_waived.extend(previous.waived.iter().cloned());
            }
            off.extend(&run.waived);
            for (name, cases) in &run.checked {
                if *cases == 0 { &mut without_case } else { &mut with_case }.insert(name);
            }
        }
        without_case.retain(|name| !with_case.contains(name) && !off.contains(name));
        let [off, without_case] = [off, without_case].map(|names| names.into_iter().cloned().collect());
        Self { off, without_case, ..unchecked }
    }

    /// Whether every property had a case, as far as the results say.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// A line for each list that is not empty, such as `properties off: chain, model`.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let lists = [
            ("off", &self.off),
            ("without a case", &self.without_case),
            ("not judged on the previous release", &self.previous_unjudged),
            ("judged in part on the previous release", &self.previous_partly_judged),
        ];
        let lists = lists.into_iter().filter(|(_, names)| !names.is_empty()).map(|(how, names)| {
            format!("properties {how}: {}", Vec::from_iter(names.iter().map(String::as_str)).join(", "))
        });
        lists.chain(self.previous_waived.iter().map(|it| format!("waived for the previous release: {it}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn a_case_in_one_run_is_enough() {
        let checked = [("agreement".into(), 0), ("calm".into(), 0), ("durability".into(), 0)].into();
        let other = RunResult { checked, waived: ["chain".into()].into(), ..sample::run() };
        let lines = Vec::from_iter(Unchecked::of([&sample::run(), &other]).lines());
        assert_eq!(lines, ["properties off: chain", "properties without a case: calm, durability"]);
    }

    #[test]
    fn what_was_not_judged_on_the_previous_release_is_listed() {
        let previous = crate::PreviousRelease {
            unjudged: ["model".into()].into(),
            partly_judged: ["slots".into()].into(),
            waived: ["calm: a reason".into()].into(),
            ..Default::default()
        };
        let unchecked = Unchecked::of([&RunResult { previous_release: Some(previous), ..sample::run() }]);
        assert!(!unchecked.is_empty());
        let expected = [
            "properties without a case: durability",
            "properties not judged on the previous release: model",
            "properties judged in part on the previous release: slots",
            "waived for the previous release: calm: a reason",
        ];
        assert_eq!(Vec::from_iter(unchecked.lines()), expected);
    }
}

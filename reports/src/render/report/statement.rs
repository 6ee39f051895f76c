//! The result of a sweep as an in-toto statement, for release-gating tools.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use sha2::{Digest as _, Sha256};
use zipnet_reports_format::{Build, Caveat, ScenarioResult, Verdict};

use super::Report;

impl Report {
    /// An unsigned statement with the predicate `test-result` about the builds that made the runs. It is `PASSED` only
    /// if the sweep ended with 0.
    #[must_use]
    pub fn to_statement(&self, builds: &[Build]) -> String {
        let subjects = builds.iter().flat_map(|build| {
            let commits = [("zipnet", &build.commit), ("zipnet-previous-release", &build.previous_release)];
            let source = commits
                .into_iter()
                .filter_map(|(name, commit)| Some((name, vec![("gitCommit", commit.as_deref()?)])));
            let binary = [("blake3", Some(build.binary.as_str())), ("sha256", build.sha256.as_deref())];
            let binary = binary.into_iter().filter_map(|(kind, digest)| Some((kind, digest?))).collect();
            source.chain([("zipnet-sim", binary)])
        });
        let subjects = subjects.collect::<BTreeSet<_>>().into_iter();
        let subjects =
            subjects.map(|(name, digests)| json!({ "name": name, "digest": BTreeMap::from_iter(digests) }));
        let configuration = self.scenarios.iter().map(|scenario| {
            let ScenarioResult { scenario: name, text, outcome, seeds, mode, scope, .. } = scenario;
            // The scope also has the flags that change a scenario's text. A scenario without a run has no scope.
            let flags = scope.modes.first().cloned().unwrap_or_else(|| mode.to_string());
            let mut annotations = json!({
                "outcome": outcome,
                "seeds": seeds,
                "seed_ranges": scope.seeds,
                "mode": flags,
                "recommended": scope.modes.iter().any(|mode| mode.contains("recommended") || mode.contains("[deployment]")),
                "builds": scope.builds,
                "rounds": scope.rounds,
                "nodes": scope.nodes,
                "properties_off": scope.unchecked.off,
                "properties_without_case": scope.unchecked.without_case,
                "not_controlled": scenario.not_controlled,
                "without_effect": Vec::from_iter(scenario.without_effect.iter().map(ToString::to_string)),
                "not_covered": scenario.not_covered,
            });
            if !scope.unchecked.previous_unjudged.is_empty() {
                annotations["previous_release"] = json!({
                    "unjudged": scope.unchecked.previous_unjudged,
                    "partly_judged": scope.unchecked.previous_partly_judged,
                    "waived": scope.unchecked.previous_waived,
                });
            }
            if !scenario.mutation.is_empty() {
                let needs = scenario.mutation.iter().map(|step| (&step.id, step.need));
                annotations["steps"] = json!(BTreeMap::from_iter(needs));
            }
            if let Some((Some(defect), _)) = self.runs_of(scenario) {
                annotations["defect"] = json!(defect);
            }
            if let Some(shard) = self.sweeps.iter().find_map(|sweep| sweep.shard.as_ref()) {
                annotations["shard"] = json!(shard);
            }
            let mut digest = json!({ "blake3": text });
            if let Some(source) = self.sources.get(name) {
                digest["sha256"] = json!(hex::encode(Sha256::digest(source)));
            }
            json!({ "name": name, "digest": digest, "annotations": annotations })
        });
        let tests = |held: bool| -> Vec<&str> {
            let such =
                self.scenarios.iter().filter(|scenario| (scenario.outcome == Verdict::Held.name()) == held);
            such.map(|scenario| scenario.scenario.as_str()).collect()
        };
        // Nearly every scenario has a property without a case, such as those about attestation.
        let is_warned = |scenario: &&ScenarioResult| {
            scenario.outcome == Verdict::Held.name()
                && scenario.not_covered.iter().any(|caveat| caveat.kind != Caveat::PROPERTY_WITHOUT_CASE)
        };
        let warned = self.scenarios.iter().filter(is_warned).map(|scenario| &scenario.scenario);
        let (_, held) = self.outcome();
        let statement = json!({
            "_type": "https://in-toto.io/Statement/v1",
            "subject": subjects.collect::<Vec<_>>(),
            "predicateType": "https://in-toto.io/attestation/test-result/v0.1",
            "predicate": {
                "result": if held { "PASSED" } else { "FAILED" },
                "configuration": configuration.collect::<Vec<_>>(),
                "passedTests": tests(true),
                "warnedTests": warned.collect::<Vec<_>>(),
                "failedTests": tests(false),
            },
        });
        format!("{statement:#}\n")
    }
}

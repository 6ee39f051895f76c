use std::collections::BTreeSet;
use std::sync::LazyLock;

use zipnet_facts::VARIABLES;
use zipnet_scenarios_format::verbs;

use super::*;

const ANY_ORDER: &str = include_str!("../../../../scenarios/faults/any-order.toml");
const MIXED_FEATURES: &str = include_str!("../../../../scenarios/faults/mixed-features.toml");
const OPERATED: &str = include_str!("../../../../scenarios/faults/operated-changes.toml");

/// The actions that no row has, and why.
const WITHOUT_A_ROW: [(&str, &str); 5] = [
    ("pause", "the fault of this name does the same, and lets other rows overlap it"),
    ("publish", "the workload does it"),
    ("revoke", "nothing ends it, so it is the loss of a machine, which `remove-server` has"),
    ("skip-days", "it ends in expired collateral, for which the scenarios of attestation wait"),
    ("suspect", "`retire` with `dead` sends the same request to each server"),
];

static PROCEDURES: LazyLock<Vec<Scenario>> = LazyLock::new(|| {
    let draw = |text, seeds| {
        let scenario = read(text);
        (0..seeds).map(move |seed| whole(&scenario, seed).into_owned())
    };
    draw(MIXED_FEATURES, 300).chain(draw(OPERATED, 60)).collect()
});

static TEXTS: LazyLock<Vec<String>> = LazyLock::new(|| PROCEDURES.iter().map(Scenario::to_toml).collect());

pub(crate) fn read(text: &str) -> Scenario {
    zipnet_scenarios_format::read("generated", text).unwrap_or_else(|wrong| panic!("{}\n{text}", wrong[0]))
}

pub(crate) fn verbs_of(place: &str) -> BTreeSet<&'static str> {
    let table = verbs::tables().into_iter().find(|table| table.name == place).unwrap();
    table.verbs.iter().map(|verb| verb.name).collect()
}

#[test]
fn every_verb_has_a_row_or_a_reason() {
    let steps = PROCEDURES.iter().flat_map(|procedure| &procedure.steps);
    let actions = BTreeSet::from_iter(steps.flat_map(|step| &step.acts).map(|act| act.verb.verb()));
    let missing = Vec::from_iter(verbs_of("step.do").into_iter().filter(|verb| !actions.contains(verb)));
    assert_eq!(BTreeSet::from_iter(missing), WITHOUT_A_ROW.map(|(verb, _)| verb).into());

    let faults = PROCEDURES.iter().flat_map(|procedure| &procedure.faults).map(|fault| fault.act.verb());
    assert_eq!(BTreeSet::from_iter(faults), verbs_of("fault.do"));
}

#[test]
fn every_row_is_drawn() {
    // These begin with the steps of other rows.
    let composed = ["remove-server", "replace-server"];
    let all = TEXTS.concat() + &(0..20).map(|seed| with_a_spare_client(seed).to_toml()).collect::<String>();
    for name in table::ROWS.iter().map(|row| row.name).filter(|name| !composed.contains(name)) {
        assert!(all.contains(&format!(": {name}.\"")), "{name}");
    }
    assert!(all.contains(": retire.\"") && all.contains(": lose-server.\""));
}

fn with_a_spare_client(seed: u64) -> Scenario {
    whole(&read(&ANY_ORDER.replace("down = [", "down = ['client-5', ")), seed).into_owned()
}

#[test]
fn every_setting_can_be_mistaken() {
    let scenario = read(&ANY_ORDER.replace("{ min = 15, max = 35 }", "200"));
    let all: String = (0..300).map(|seed| whole(&scenario, seed).to_toml()).collect();
    let mistakes: String = all.lines().filter(|line| line.contains("try-start")).collect();
    for variable in VARIABLES.iter().filter(|variable| !mistakes::wrong_values(variable).is_empty()) {
        assert!(mistakes.contains(&format!("{} = ", variable.name)), "{}", variable.name);
    }
}

#[test]
fn every_pair_of_features_meets() {
    let signs = [
        "image = \"v1\"",
        "ZIPNET_GATED_CLIENTS",
        "lie = ",
        "relays = ",
        "aggregator-1,aggregator-3",
        "ordered = true",
        "deadline = { min",
        "withdraw_after = ",
        "resuming = ",
        "archives = ",
        "member_keep_s = ",
        "ZIPNET_KEY_LIFETIME",
        "layout = \"coded\"",
    ];
    for one in signs {
        for other in signs {
            assert!(TEXTS.iter().any(|text| text.contains(one) && text.contains(other)), "{one} and {other}");
        }
    }
}

#[test]
fn a_procedure_is_a_valid_file() {
    for (procedure, text) in PROCEDURES.iter().zip(TEXTS.iter()) {
        let file = read(text);
        assert_eq!(file.steps.len(), procedure.steps.len());
        assert_eq!(file.main().params, procedure.main().params);
    }
}

#[test]
fn every_seed_makes_another_procedure_and_always_the_same_one() {
    assert_eq!(BTreeSet::from_iter(TEXTS.iter()).len(), TEXTS.len());
    assert_eq!(*whole(&read(MIXED_FEATURES), 7), PROCEDURES[7]);
    assert_eq!(*whole(&PROCEDURES[7], 7), PROCEDURES[7], "it is whole already");
}

#[test]
fn naming_a_seed_does_not_change_its_procedure() {
    let scenario = Scenario { seeds: vec![7], ..read(MIXED_FEATURES) };
    assert_eq!(Scenario { seeds: Vec::new(), ..whole(&scenario, 7).into_owned() }.to_toml(), TEXTS[7]);
}

#[test]
fn steps_of_the_file_keep_their_ids() {
    let mut scenario = read(ANY_ORDER);
    let baseline = scenario.steps[0].clone();
    let ids = table::ROWS.iter().map(|row| format!("{}-1", row.name));
    scenario.steps.extend(ids.map(|id| Step { id, ..baseline.clone() }));

    let whole = whole(&scenario, 1);
    assert_eq!(BTreeSet::from_iter(whole.ids()).len(), whole.ids().count());
}

#[test]
fn a_leftover_is_declared_once_for_all_nodes() {
    let leaves = "\nleaves = ['outdated-list', { kind = 'differing-lists', node = 'server-1' }]";
    let declared = whole(&read(&format!("{ANY_ORDER}{leaves}")), 0).end.leaves.clone();

    for kind in [Leftover::OutdatedList, Leftover::DifferingLists] {
        assert_eq!(declared.iter().filter(|it| **it == DeclaredLeftover::optional(kind)).count(), 1);
    }
}

#[test]
fn the_keys_of_stored_scenarios_stand_for_features() {
    for (key, features) in [("swarm", true), ("attacks", true), ("recommended", true), ("mistakes", false)] {
        let scenario = read(&ANY_ORDER.replace("[generated]", &format!("[generated]\n{key} = true")));
        assert_eq!(scenario.generated.unwrap().features, features, "{key}");
    }
}

#[test]
fn an_override_fixes_the_layout() {
    let layouts = |table: &str| {
        let scenario = read(&MIXED_FEATURES.replace("[generated]", &format!("{table}\n[generated]")));
        BTreeSet::from_iter((0..30).map(|seed| whole(&scenario, seed).main().params.layout.to_string()))
    };
    assert_eq!(layouts(""), ["coded".to_owned(), "slots".to_owned()].into());
    assert_eq!(layouts("[override]\nlayout = 'slots'"), ["slots".to_owned()].into());
}

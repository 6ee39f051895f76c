//! Tests of how variables are parsed into a configuration, and of the errors and warnings that they cause.

mod edits;

use core::fmt;

use zipnet_core::types::id::UNIVERSE;
use zipnet_facts::variable::{
    self, ADVERTISE, AGGREGATOR, ALLOWED_SERVERS, ATTESTATION, BOOTSTRAP, CADENCE, COLLATERAL,
    COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, FIRST_VOTERS, FORMAT, GATED_CLIENTS, GATED_READERS, INSTANCE,
    MANIFEST, MESSAGE, METRICS, MIN_PARTICIPANTS, MIN_SERVERS, NEW_LOG, RELAY_OF, RELAYS, RELEASE_KEY,
    REQUIRE_COUNTERSIGNATURES, ROUND_DEADLINE, ROUND_PERIOD, SECRET, SECRET_FILE, SEND_DELAY, SERVERS,
};

use super::*;
use crate::connection::attestation::Shows;
use crate::connection::limits;

const HEX: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

fn env(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn server(more: &[(&str, &str)]) -> Result<(Config, Vec<Warning>), Vec<ConfigError>> {
    let mut all = env(&[(INSTANCE, "acme.mainnet"), (SECRET, HEX), (COMMITTEE_SECRET, HEX)]);
    all.extend(env(more));
    Config::from_env(Role::Server, &all, Build::CURRENT)
}

fn client(more: &[(&str, &str)]) -> Result<(Config, Vec<Warning>), Vec<ConfigError>> {
    let mut all = env(&[(INSTANCE, "acme.mainnet")]);
    all.extend(env(more));
    Config::from_env(Role::Client, &all, Build::CURRENT)
}

fn server_part(config: Config) -> ServerPart {
    let Part::Server(part) = config.part else { panic!("a server has a server's part") };
    part
}

fn sentences<T: fmt::Display>(all: &[T]) -> Vec<String> {
    all.iter().map(ToString::to_string).collect()
}

#[test]
fn a_text_is_another_secret_in_another_instance_and_digits_are_not() {
    let secrets = |instance: &str, text: &str| {
        let (config, _) =
            server(&[(INSTANCE, instance), (SECRET, text), (COMMITTEE_SECRET, text)]).expect("complete");
        let Part::Server(part) = config.part else { panic!("a server") };
        (config.secret.expect("it was set"), part.committee_secret)
    };
    let text = "a text that is long enough for no warning";
    let (here, there) = (secrets("acme.here", text), secrets("acme.there", text));
    assert!(here.0 != there.0 && here.1 != there.1);
    assert_eq!(secrets("acme.here", HEX), secrets("acme.there", HEX));
    // Without an instance there is no secret, and the instance is what is asked for.
    let errors = server(&[(INSTANCE, ""), (SECRET, text)]).expect_err("no instance");
    assert_eq!(sentences(&errors), ["ZIPNET_INSTANCE is not set: a server requires it"]);
}

#[test]
fn aggregators_keep_their_order_and_are_listed_once() {
    let [one, two] = ["01", "02"].map(|byte| byte.repeat(32));
    let (config, _) = server(&[(AGGREGATOR, &format!("{two}, {one}@host:4100,"))]).expect("a list");
    let part = server_part(config);
    assert_eq!((part.aggregator, part.standbys), (Some(PeerId([2; 32])), vec![PeerId([1; 32])]));
    let errors = server(&[(AGGREGATOR, &format!("{one},{two},{one}"))]).expect_err("a repeated entry");
    assert!(sentences(&errors)[0].contains("each aggregator only once"), "{errors:?}");
}

#[test]
fn relays_and_their_aggregators_need_addresses_and_form_one_level() {
    let read = |role, settings: &[(&str, &str)]| {
        let all = env(&[&[(INSTANCE, "acme.mainnet"), (SECRET, HEX)], settings].concat());
        Config::from_env(role, &all, Build::CURRENT).map_err(|errors| sentences(&errors).concat())
    };
    let located = format!("{HEX}@10.0.0.7:4000");
    let (config, warnings) = read(Role::Aggregator, &[(RELAY_OF, &located)]).expect("a relay");
    assert!(matches!(config.part, Part::Aggregator(part) if part.relay_of.len() == 1) && warnings.is_empty());
    let (config, _) = read(Role::Aggregator, &[(RELAYS, HEX)]).expect("it never dials them");
    assert!(matches!(config.part, Part::Aggregator(part) if part.relays.len() == 1));
    for (role, variable) in [(Role::Aggregator, RELAY_OF), (Role::Client, RELAYS)] {
        assert!(read(role, &[(variable, HEX)]).expect_err("no address").contains("with its address"));
    }
    let nested = read(Role::Aggregator, &[(RELAY_OF, &located), (RELAYS, HEX)]);
    assert!(nested.expect_err("two levels").contains("a relay cannot have relays"));
    let itself =
        format!("{}@10.0.0.7:4000", Identity::from_secret(&config.secret.expect("it is set")).peer());
    for variable in [RELAY_OF, RELAYS] {
        let error = read(Role::Aggregator, &[(variable, &itself)]).expect_err("its own peer id");
        assert!(error.contains("a relay needs its own secret"), "{error}");
    }
}

#[test]
fn defaults_are_those_of_the_contract() {
    let (config, warnings) = server(&[]).expect("complete");
    assert_eq!(config.role(), Role::Server);
    assert_eq!(config.universe, UNIVERSE);
    assert_eq!(config.listen.0, "[::]:0");
    assert_eq!(config.announce_interval, Duration::from_secs(15));
    assert_eq!(config.metrics, None);
    assert_eq!(config.log_filter, "info");
    assert_eq!(config.strangers_max, limits::STRANGERS_MAX);
    let part = server_part(config);
    assert_eq!(part.floors, Floors { participants: 1, servers: None });
    assert_eq!(part.round_period, Duration::from_secs(3));
    assert_eq!(part.round_deadline, Duration::from_secs(15));
    assert_eq!((part.first_voters, part.new_log), (3, false));
    assert_eq!(warnings, [Warning::NoAnonymity { min_participants: 1 }, Warning::AnyAggregator]);

    let mut all = env(&[(INSTANCE, "acme.mainnet"), (SECRET, HEX)]);
    let (config, warnings) = Config::from_env(Role::Aggregator, &all, Build::CURRENT).expect("complete");
    let Part::Aggregator(part) = config.part else { panic!("an aggregator has its part") };
    assert_eq!((part.fold_deadline, part.pins.len()), (None, 0));
    assert_eq!(warnings, [Warning::NobodyToBelieve]);

    all.remove(SECRET);
    let (config, warnings) = Config::from_env(Role::Client, &all, Build::CURRENT).expect("complete");
    assert!(config.secret.is_none());
    let Part::Client(part) = config.part else { panic!("a client has its part") };
    assert_eq!((part.cadence, part.message, part.min_servers), (1, None, None));
    assert_eq!(warnings, [Warning::NoDescriptor]);
}

#[test]
fn documented_one_shot_command_is_read() {
    let (config, warnings) = server(&[
        (COMMITTEE_SECRET, "your-committee-secret"),
        (SECRET, "stable-node-seed"),
        (MIN_PARTICIPANTS, "2"),
        (ROUND_PERIOD, "500ms"),
        (ROUND_DEADLINE, "2m"),
        (BOOTSTRAP, &format!("{HEX}@10.0.0.7:4000, peer={HEX}@[::1]:7,{HEX}")),
    ])
    .expect("complete");
    let part = server_part(config.clone());
    assert_eq!(part.floors.participants, 2);
    assert_eq!(part.round_period, Duration::from_millis(500));
    assert_eq!(part.round_deadline, Duration::from_secs(120));
    let addresses: Vec<_> = config.bootstrap.iter().map(|peer| peer.address.clone()).collect();
    assert_eq!(
        addresses,
        [Some(Address("10.0.0.7:4000".to_owned())), Some(Address("[::1]:7".to_owned())), None]
    );
    assert!(!warnings.contains(&Warning::NoAnonymity { min_participants: 2 }));
}

#[test]
fn who_may_be_a_server_is_read_from_its_own_variable() {
    let (config, _) = server(&[]).expect("complete");
    assert_eq!(server_part(config).allowed, None);
    let other = HEX.replace('0', "9");
    let (config, _) =
        server(&[(ALLOWED_SERVERS, &format!("{HEX}@10.0.0.7:4000,{other}"))]).expect("complete");
    let expected: BTreeSet<_> = [HEX, &other].map(|hex| parse_peer(hex).expect("64 digits")).into();
    assert_eq!(server_part(config).allowed, Some(expected));
    assert!(server(&[(ALLOWED_SERVERS, "server-1")]).is_err(), "an invalid list must not admit every server");

    let (config, warnings) = server(&[(SERVERS, HEX)]).expect("complete");
    assert_eq!(server_part(config).allowed, None, "a client's list means something else");
    assert!(sentences(&warnings)[0].ends_with("set ZIPNET_ALLOWED_SERVERS"));
}

#[test]
fn readers_are_gated_like_clients_unless_exempted() {
    let exempts = |clients, readers| {
        let gate = [(MANIFEST, "/m"), (RELEASE_KEY, HEX), (COLLATERAL, "/c"), (ATTESTATION, "tdx")];
        let config = server(&[&gate[..], &[(GATED_CLIENTS, clients), (GATED_READERS, readers)]].concat());
        config.map(|(config, _)| config.attestation.exempts_readers).map_err(|errors| errors[0].to_string())
    };
    assert_eq!(exempts("true", ""), Ok(false));
    assert_eq!(exempts("true", "true"), Ok(false));
    assert_eq!(exempts("true", "false"), Ok(true));
    assert_eq!(exempts("", "false"), Ok(false));
    assert!(exempts("", "true").unwrap_err().contains("unless ZIPNET_GATED_CLIENTS=true"));
    assert!(exempts("true", "some").unwrap_err().contains("expected true or false"));
}

#[test]
fn what_asks_for_evidence_is_complete_or_a_mistake() {
    let gate =
        [(MANIFEST, "/etc/zipnet/manifest.json"), (RELEASE_KEY, HEX), (COLLATERAL, "/etc/zipnet/collateral")];
    let (config, _) =
        server(&[&gate[..], &[(ATTESTATION, "tdx"), (GATED_CLIENTS, "true")]].concat()).expect("complete");
    let files = config.wanted.gate.expect("it is gated");
    assert_eq!((&*files.manifest, &*files.collateral), (gate[0].1, gate[2].1));
    assert_eq!(Some(files.release_key), parse_peer(HEX).map(|peer| peer.0));
    assert!(config.wanted.quotes && config.attestation.gates_clients);

    let (config, _) = server(&[(ATTESTATION, "none")]).expect("complete");
    assert!(matches!(config.attestation.shows, Shows::Nothing) && config.wanted == Wanted::default());
    let (config, _) = server(&[(ATTESTATION, "tdx")]).expect("a node may show what it does not ask for");
    assert_eq!(config.wanted, Wanted { quotes: true, gate: None });
    let (config, _) = client(&gate).expect("a client may ask for what it does not show");
    assert!(config.wanted.gate.is_some() && matches!(config.attestation.shows, Shows::Unasked));

    // Set alone, each variable reports all the others as missing.
    let required = [
        "ZIPNET_MANIFEST=FILE",
        "ZIPNET_RELEASE_KEY=HEX",
        "ZIPNET_COLLATERAL=FOLDER",
        "ZIPNET_ATTESTATION=tdx|none",
    ];
    for (variable, value) in gate.into_iter().chain([(GATED_CLIENTS, "true")]) {
        let missing = required.iter().filter(|setting| !setting.starts_with(variable));
        let errors = server(&[(variable, value)]).expect_err(variable);
        let sentence = |setting: &&str| {
            let (name, _) = setting.split_once('=').expect("a setting");
            format!("{variable} is set and {name} is not: set {setting} as well")
        };
        assert_eq!(sentences(&errors), missing.map(sentence).collect::<Vec<_>>());
    }
    for (variable, value) in [(ATTESTATION, "sgx"), (RELEASE_KEY, "release.key"), (GATED_CLIENTS, "some")] {
        let errors = sentences(&server(&[(variable, value)]).expect_err(value));
        assert!(errors[0].starts_with(&format!("{variable}={value} is invalid: expected ")), "{errors:?}");
    }
}

#[test]
fn requiring_countersignatures_needs_a_manifest() {
    const REQUIRE: &str = REQUIRE_COUNTERSIGNATURES;
    let gate = [(MANIFEST, "manifest.json"), (RELEASE_KEY, HEX), (COLLATERAL, "collateral")];
    let requires = |settings: &[(&str, &str)]| {
        let (config, _) = client(settings).expect("complete");
        matches!(config.part, Part::Client(part) if part.requires_countersignatures)
    };
    assert!(requires(&[&gate[..], &[(REQUIRE, "true")]].concat()));
    assert!(!requires(&gate) && !requires(&[(REQUIRE, "false")]));
    let errors = sentences(&client(&[(REQUIRE, "true")]).expect_err("no manifest"));
    assert_eq!(errors.len(), 3);
    assert_eq!(errors[0], format!("{REQUIRE} is set and {MANIFEST} is not: set {MANIFEST}=FILE as well"));
    assert_eq!(client(&[(REQUIRE, "true"), gate[1], gate[2]]).expect_err("no manifest").len(), 1);
}

#[test]
fn what_is_missing_is_named() {
    let errors =
        Config::from_env(Role::Server, &BTreeMap::new(), Build::CURRENT).expect_err("nothing is set");
    assert_eq!(
        sentences(&errors),
        [
            "ZIPNET_INSTANCE is not set: a server requires it",
            "ZIPNET_SECRET is not set: a server requires it",
            "ZIPNET_COMMITTEE_SECRET is not set: a server requires it",
        ]
    );
    let errors = client(&[(INSTANCE, "")]).expect_err("an empty value counts as unset");
    assert_eq!(sentences(&errors), ["ZIPNET_INSTANCE is not set: a client requires it"]);
}

#[test]
fn misspelt_variables_name_the_nearest() {
    let errors = server(&[("ZIPNET_MIN_PARTICIPANT", "2"), ("ZIPNET_ROUND_PERIODE", "3s")]);
    assert_eq!(
        sentences(&errors.expect_err("two are misspelt")),
        [
            "ZIPNET_MIN_PARTICIPANT is not a zipnet variable: did you mean ZIPNET_MIN_PARTICIPANTS?",
            "ZIPNET_ROUND_PERIODE is not a zipnet variable: did you mean ZIPNET_ROUND_PERIOD?",
        ]
    );
}

#[test]
fn committee_secret_is_refused_elsewhere_and_never_repeated() {
    let errors = client(&[(COMMITTEE_SECRET, "hunter2")]).expect_err("it belongs to servers");
    assert_eq!(
        sentences(&errors),
        ["ZIPNET_COMMITTEE_SECRET was given to a client: only committee servers may hold it; \
          remove it from this machine"]
    );
    let (config, _) = server(&[]).expect("complete");
    assert!(!format!("{config:?}").contains(&HEX[..16]));
}

#[test]
fn values_that_can_not_be_read_say_what_to_write() {
    for (variable, value) in [
        (ROUND_PERIOD, "3"),
        (ROUND_PERIOD, "0s"),
        (ROUND_PERIOD, "3 0s"),
        (ROUND_PERIOD, "-3s"),
        (ROUND_DEADLINE, "2d"),
        (ROUND_DEADLINE, "25h"),
        (ROUND_DEADLINE, "99999999999999999999s"),
        (ROUND_DEADLINE, "999999999999999999m"),
        (ROUND_PERIOD, "99999999999999999m"),
        (FIRST_VOTERS, "4294967296"),
        (ANNOUNCE_INTERVAL, "1441m"),
        (ADVERTISE, "[::]:0"),
        (ADVERTISE, "0.0.0.0:4000"),
        (ADVERTISE, "10.0.0.7:0"),
        (ADVERTISE, "[::0]:4000"),
        (ADVERTISE, "[::ffff:0.0.0.0]:4000"),
        (MIN_PARTICIPANTS, "0"),
        (MIN_PARTICIPANTS, "many"),
        (MIN_SERVERS, "-1"),
        (AGGREGATOR, "f5e28a69e6"),
        (BOOTSTRAP, "10.0.0.7:4000"),
        (BOOTSTRAP, "f5e28a69e6@10.0.0.7:4000"),
        (ADVERTISE, "0:4000"),
        (ADVERTISE, "0.0:4000"),
        (ADVERTISE, "0x0:4000"),
        (METRICS, "9100"),
        (METRICS, "host:port"),
        (LISTEN, "::1:80"),
        (NEW_LOG, "maybe"),
        (FORMAT, "xml"),
        (variable::UNIVERSE, "two words"),
    ] {
        let errors = server(&[(variable, value)]).expect_err(value);
        assert_eq!(errors.len(), 1, "{variable}={value}: {errors:?}");
        assert_eq!(errors[0].variable(), Some(variable));
        let sentence = errors[0].to_string();
        assert!(sentence.starts_with(&format!("{variable}={value} is invalid: expected ")), "{sentence}");
    }
    for nowhere in ["nowhere", "0.0.0.0:4000", "0:4000", "[::]:4000", "10.0.0.7:0"] {
        let errors = server(&[(BOOTSTRAP, &format!("{HEX}@{nowhere}"))]).expect_err(nowhere);
        let sentence = errors[0].to_string();
        assert!(
            sentence.ends_with("0011223344…@host:port, with an address at which it can be reached"),
            "{sentence}"
        );
    }
    let errors = client(&[(MESSAGE, &"x".repeat(241))]).expect_err("too long");
    assert_eq!(sentences(&errors), ["ZIPNET_MESSAGE has 241 bytes: a payload holds at most 240"]);
}

#[test]
fn warnings_are_the_sentences_that_operators_read() {
    let (_, warnings) = server(&[
        (SECRET, "x"),
        (COMMITTEE_SECRET, "y"),
        (METRICS, "0.0.0.0:9100"),
        (MESSAGE, "hello"),
        (FIRST_VOTERS, "1"),
        (NEW_LOG, "true"),
    ])
    .expect("complete");
    assert_eq!(
        sentences(&warnings),
        [
            "ZIPNET_MESSAGE has no effect on a server",
            "ZIPNET_SECRET is short: an attacker who guesses it can impersonate this node; use 64 random \
             hexadecimal digits",
            "ZIPNET_METRICS=0.0.0.0:9100 listens on every interface: bind it to an address that only your \
             monitoring reaches",
            "ZIPNET_COMMITTEE_SECRET is short: an attacker who guesses it can join the committee; use 64 \
             random hexadecimal digits",
            "ZIPNET_MIN_PARTICIPANTS=1: clients write only in rounds that require at least 2 participants; set it to at least 2",
            "ZIPNET_AGGREGATOR is not set: the first aggregator seen is approved, and it chooses who takes part",
            "ZIPNET_FIRST_VOTERS=1: a committee of fewer than 3 servers stops if any of them stops",
            "ZIPNET_NEW_LOG is set: this server starts a new log and will not join any other; existing \
             state is set aside. Remove the variable before the next start",
        ]
    );
}

#[test]
fn a_comment_after_a_secret_is_warned_of_but_a_number_sign_in_a_message_is_not() {
    let warns = |variable, value| {
        let (_, warnings) = client(&[(variable, value), ("DANGER_ZIPNET_TEST", "true")]).expect("complete");
        warnings.iter().any(|warning| matches!(warning, Warning::TrailingComment { .. }))
    };

    assert!(warns(SECRET, "a long text secret # from the vault"));
    assert!(!warns(SECRET, "a long text secret#1"));
    assert!(!warns(MESSAGE, "we are # 1"));
}

#[test]
fn a_reader_reads_the_variables_of_a_client_that_concern_it() {
    let pin = "11".repeat(32);
    let all = env(&[
        (INSTANCE, "acme.mainnet"),
        ("ZIPNET_SERVERS", &pin),
        (MIN_SERVERS, "2"),
        (MESSAGE, "hello"),
        (CADENCE, "2"),
    ]);
    let (config, warnings) = Config::reader_from_env(&all, Build::CURRENT).expect("complete");
    assert_eq!((config.role(), config.secret.is_none()), (Role::Client, true));
    let Part::Reader(part) = &config.part else { panic!("a reader has its part") };
    assert_eq!((part.pins.len(), part.min_servers, part.from), (1, Some(2), None));
    assert_eq!(
        sentences(&warnings),
        ["ZIPNET_MESSAGE has no effect on a reader", "ZIPNET_CADENCE has no effect on a reader",]
    );
    let (config, warnings) =
        Config::reader_from_env(&env(&[(INSTANCE, "acme.mainnet"), (SERVERS, HEX)]), Build::CURRENT)
            .expect("complete");
    let Part::Reader(part) = &config.part else { panic!("a reader has its part") };
    assert_eq!((part.pins.len(), warnings), (1, vec![]));
}

#[test]
fn a_client_keeps_no_audit_log() {
    let variables = env(&[(INSTANCE, "acme.mainnet"), (AUDIT_LOG, "/audit")]);
    let (config, warnings) = Config::from_env(Role::Client, &variables, Build::CURRENT).expect("complete");
    assert_eq!(config.audit_log, None);
    assert!(warnings.contains(&Warning::Unused { variable: AUDIT_LOG, role: Role::Client }), "{warnings:?}");
}

#[test]
fn files_stand_in_for_their_variables() {
    let mut all = env(&[(SECRET_FILE, "/run/secret"), (INSTANCE, "acme.mainnet")]);
    read_files(&mut all, |path| Ok(format!("content of {path}\n"))).expect("readable");
    assert_eq!(all, env(&[(SECRET, "content of /run/secret"), (INSTANCE, "acme.mainnet")]));

    let mut all = env(&[(SECRET_FILE, "/run/secret"), (SECRET, "x")]);
    let errors = read_files(&mut all, |_| Ok(String::new())).expect_err("set twice");
    assert_eq!(sentences(&errors), ["ZIPNET_SECRET and ZIPNET_SECRET_FILE are both set: set one of them"]);

    let mut all = env(&[(COMMITTEE_SECRET_FILE, "/run/secret")]);
    let errors = read_files(&mut all, |_| Err("no such file".to_owned())).expect_err("unreadable");
    assert_eq!(sentences(&errors), ["ZIPNET_COMMITTEE_SECRET_FILE=/run/secret cannot be read: no such file"]);
}

#[test]
fn what_looks_like_something_else_is_refused_or_warned_about() {
    for variable in [INSTANCE, SECRET, COMMITTEE_SECRET] {
        for value in
            ["acme.main ", " acme", "acme\u{200b}", "\u{feff}acme", "acme\u{ad}x", "a\ncme", "acme\u{a0}"]
        {
            let errors = server(&[(variable, value)]).expect_err(value);
            let said = sentences(&errors).join("\n");
            assert!(said.contains(variable) && !said.contains(value), "{variable}={value:?}: {said}");
        }
        for value in ["caf\u{e9}.acme", "cafe\u{301}.acme"] {
            let (_, warnings) = server(&[(variable, value)]).expect("it can be seen");
            assert!(warnings.contains(&Warning::NotAscii { variable }), "{warnings:?}");
        }
    }
    let errors = server(&[(variable::UNIVERSE, "mosaik\u{200b}")]).expect_err("not seen");
    assert!(!errors[0].to_string().contains('\u{200b}'));
}

#[test]
fn a_file_holds_one_secret_and_nothing_that_is_not_seen() {
    for (text, why) in [
        ("zq7\nzq8\n", "it has several lines"),
        ("", "it is empty"),
        ("\n", "it is empty"),
        ("zq\u{0}7", "it contains an invisible character"),
        ("ZIPNET_SECRET=zq7\n", "it begins with the name of a variable"),
    ] {
        let mut all = env(&[(SECRET_FILE, "/run/secret")]);
        let errors = read_files(&mut all, |_| Ok(text.to_owned())).expect_err(text);
        let said = errors[0].to_string();
        assert!(said.starts_with(&format!("ZIPNET_SECRET_FILE=/run/secret cannot be read: {why}")), "{said}");
        assert!(!said.contains("zq"), "{said}");
    }
    for text in ["zq7", "zq7\n", "zq7\r\n", "zq 7\n"] {
        let mut all = env(&[(SECRET_FILE, "/run/secret")]);
        assert_eq!(read_files(&mut all, |_| Ok(text.to_owned())), Ok(()), "{text:?}");
    }
    let mut all = env(&[(SECRET_FILE, "zq7")]);
    let errors =
        read_files(&mut all, |_| Err("no such file".to_owned())).expect_err("it is the secret itself");
    assert!(!errors[0].to_string().contains("zq7"), "{}", errors[0]);
}

#[test]
fn mistakes_repeat_no_variable_that_slipped_into_another() {
    let swallowed = format!("3s\n{SECRET}=zq7");
    for value in [&*swallowed, "3s ZIPNET_SECRET=zq7", "3s\x1b[2Jzq7"] {
        let errors = server(&[(ROUND_PERIOD, value)]).expect_err(value);
        let said = errors[0].to_string();
        assert!(said.starts_with("ZIPNET_ROUND_PERIOD is invalid: expected "), "{said}");
    }
    let errors = server(&[("ZIPNET_SECRETzq7", "x"), ("ZIPNET_\x1b[2J", "x")]).expect_err("no such names");
    let said = sentences(&errors).join("\n");
    assert!(!said.contains("zq7") && !said.contains('\x1b'), "{said}");
}

#[test]
fn a_mistake_names_invisible_characters() {
    let errors = server(&[(MIN_PARTICIPANTS, "3\u{200b}")]).expect_err("it is no number");
    assert!(errors[0].to_string().contains("invisible character"), "{errors:?}");
}

#[test]
fn pasted_ids_are_read() {
    let [one, two] = [1, 2].map(|byte| PeerId([byte; 32]));
    let peers = parse_peer_addresses(&format!("\u{2068}{one}\u{2069}@host:1,\u{a0}{two},\u{200b}"));
    assert_eq!(peers, parse_peer_addresses(&format!("{one}@host:1,{two}")));

    let list = parse_client_list(&format!("{one}\u{200e}\n\u{200b}\n\u{200b}{PENDING_PREFIX}\u{a0}{two}"));
    assert_eq!(
        list,
        Ok(ClientList { counted: [one].into(), pending: [two].into(), ..ClientList::default() })
    );
}

#[test]
fn values_that_hardly_work_are_warned_about() {
    let said = |more: &[(&str, &str)]| sentences(&server(more).expect("complete").1).join("\n");
    let usual = said(&[]);
    for (more, word) in [
        (
            &[(ROUND_PERIOD, "16s")] as &[_],
            "ZIPNET_ROUND_PERIOD is 16000 ms but ZIPNET_ROUND_DEADLINE is only 15000 ms",
        ),
        (
            &[(ROUND_PERIOD, "1ms"), (ROUND_DEADLINE, "1ms")],
            "ZIPNET_ROUND_DEADLINE is 1 ms: that is barely enough",
        ),
        (&[(MIN_SERVERS, "4294967295")], "ZIPNET_MIN_SERVERS=4294967295: there can be at most 256"),
        (&[(MIN_PARTICIPANTS, "4294967295")], "ZIPNET_MIN_PARTICIPANTS=4294967295: there can be at most"),
        (&[(FIRST_VOTERS, "257")], "ZIPNET_FIRST_VOTERS=257: there can be at most 256"),
    ] {
        assert!(!usual.contains(word) && said(more).contains(word), "{}", said(more));
    }
    let me =
        Identity::from_secret(&NodeSecret::from_text(HEX, &Instance::new("acme.mainnet").expect("a name")));
    let word = "ZIPNET_BOOTSTRAP names this node itself";
    assert!(said(&[(BOOTSTRAP, &format!("{}@10.0.0.7:4000", me.peer()))]).contains(word));
    assert!(!said(&[(BOOTSTRAP, &format!("{HEX}@10.0.0.7:4000"))]).contains(word));
}

#[test]
fn a_send_delay_has_at_most_1000_rounds() {
    assert_eq!(["1000", "1001"].map(|rounds| client(&[(SEND_DELAY, rounds)]).is_ok()), [true, false]);
}

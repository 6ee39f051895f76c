//! `zipnet-tdx tcb-status`: the TCB status of platforms under standard and early collateral. Early collateral warns of
//! a TCB recovery before it makes nodes refuse a platform.

use std::path::PathBuf;

use serde_json::{Value, json};
use zipnet_flags::digits;
use zipnet_operator::error::{CliError, Context as _, Outcome};
use zipnet_process::flags::Output;
use zipnet_process::terminal;
use zipnet_tdx::collateral::{Collateral, Validity};
use zipnet_tdx::date::Date;
use zipnet_tdx::manifest::ReleaseKey;
use zipnet_tdx::policy::Policy;
use zipnet_tdx::refused::Refused;
use zipnet_tdx::tcb::Status;
use zipnet_tdx::verifier::{Genuine, Verifier};

use super::input::{read_all_collateral, read_manifest, read_quote};
use super::text::{line, span};
use crate::tdx::arguments::At;

/// Show the patch level (TCB status) of each quote's platform according to the collateral files that you pass, and
/// with --manifest whether that manifest accepts the platform.
#[derive(clap::Args)]
#[command(
    after_help = "A platform is refused if its quote fails verification, or if the manifest does not accept it. \
        Without --manifest, only the status UpToDate is accepted.\n\n\
        Exit codes: 2 if a platform is refused under --collateral; else 1 if one is refused under \
        --early, or a --collateral file has expired or expires soon; else 0."
)]
pub(super) struct Arguments {
    /// Quote files.
    #[arg(required = true)]
    quote: Vec<PathBuf>,
    /// Standard collateral; may be repeated.
    #[arg(long, value_name = "FILE", required = true)]
    collateral: Vec<PathBuf>,
    /// Collateral fetched with update=early; may be repeated.
    #[arg(long, value_name = "FILE")]
    early: Vec<PathBuf>,
    /// Date on which the early collateral becomes the standard one, as announced by Intel.
    #[arg(long, value_name = "TIME", requires = "early")]
    standard_from: Option<Date>,
    /// The release manifest.
    #[arg(long, value_name = "FILE", requires = "key")]
    manifest: Option<PathBuf>,
    /// Public release key that must have signed the manifest.
    #[arg(long, value_name = "HEX", value_parser = digits::parse::<ReleaseKey>, requires = "manifest")]
    key: Option<ReleaseKey>,
    #[command(flatten)]
    at: At,
    #[command(flatten)]
    output: Output,
}

/// # Errors
/// If a file cannot be read.
pub(super) fn run(arguments: &Arguments) -> Outcome {
    let policy = match (arguments.manifest.as_ref(), arguments.key.as_ref()) {
        (Some(path), Some(key)) => {
            let policy = Policy::new(read_manifest(path)?, key, Date(0));
            Some(policy.context(path.display())?)
        }
        _ => None,
    };
    let now = arguments.at.time();
    let early =
        (!arguments.early.is_empty()).then(|| read_all_collateral(&arguments.early, now)).transpose()?;
    let question = Criteria {
        verifier: Verifier::intel(),
        standard: read_all_collateral(&arguments.collateral, now)?,
        early,
        standard_from: arguments.standard_from,
        policy,
        now,
    };
    let quotes = arguments.quote.iter().map(|path| Ok((path.display().to_string(), read_quote(path)?)));
    let answer = question.answer(&quotes.collect::<Result<Vec<_>, CliError>>()?);
    if arguments.output.is_json() {
        terminal::raw_to_stdout(&format!("{}\n", answer.value));
    } else {
        terminal::to_stdout(&answer.text);
    }
    Ok(answer.code)
}

/// What each quote is checked against.
struct Criteria {
    verifier: Verifier,
    standard: Vec<Collateral>,
    early: Option<Vec<Collateral>>,
    standard_from: Option<Date>,
    policy: Option<Policy>,
    now: Date,
}

/// The result as text, as JSON and as an exit code: 0 good, 1 action is needed soon, 2 refused today.
struct Answer {
    text: String,
    value: Value,
    code: u8,
}

/// The result of checking one quote against one set of collateral.
struct Verdict {
    told: Result<Genuine, Refused>,
    /// Whether the manifest accepts the platform or, without a manifest, whether it is up to date. The reason is
    /// output.
    accepted: Result<(), String>,
}

impl Criteria {
    fn answer(&self, quotes: &[(String, Vec<u8>)]) -> Answer {
        let stale = self.standard.iter().any(|one| one.standing(self.now) != Validity::Ok);
        let mut worst = u8::from(stale);
        let (mut text, mut values) = (String::new(), Vec::new());
        for (name, quote) in quotes {
            let standard = self.judge(quote, &self.standard);
            let early = self.early.as_ref().map(|collateral| self.judge(quote, collateral));
            let code = match (&standard.accepted, early.as_ref().map(|early| &early.accepted)) {
                (Err(_), _) => 2,
                (Ok(()), Some(Err(_))) => 1,
                (Ok(()), Some(Ok(())) | None) => 0,
            };
            worst = worst.max(code);
            let early_value = early.as_ref().map(value);
            values.push(
                json!({ "file": name, "code": code, "standard": value(&standard), "early": early_value }),
            );
            tell(&mut text, name, self, &standard, early.as_ref());
        }
        if stale {
            line(&mut text, "collateral has expired or expires soon: see `zipnet-tdx collateral`");
        }
        let value =
            json!({ "at": self.now, "code": worst, "standard_from": self.standard_from, "quotes": values });
        Answer { text, value, code: worst }
    }

    fn judge(&self, quote: &[u8], collateral: &[Collateral]) -> Verdict {
        let told = self.verifier.examine(quote, collateral, self.now);
        let accepted = match (&told, &self.policy) {
            (Err(refused), _) => Err(refused.to_string()),
            (Ok(genuine), Some(policy)) => policy
                .check_time(self.now)
                .and_then(|()| policy.check_platform(genuine, self.now))
                .map(drop)
                .map_err(|refused| refused.to_string()),
            (Ok(genuine), None) if genuine.status() == Status::UpToDate => Ok(()),
            (Ok(genuine), None) => Err(format!("{} is not UpToDate", genuine.status())),
        };
        Verdict { told, accepted }
    }
}

fn value(verdict: &Verdict) -> Value {
    let told = match &verdict.told {
        Err(refused) => json!({ "refused": refused }),
        Ok(genuine) => json!({
            "platform": genuine.platform(),
            "fmspc": genuine.fmspc(),
            "status": genuine.status(),
            "advisories": genuine.advisories(),
            "evaluation_number": genuine.evaluation_number(),
            "shortfalls": genuine.shortfalls(),
        }),
    };
    json!({ "told": told, "accepted": verdict.accepted.is_ok(), "why_not": verdict.accepted.as_ref().err() })
}

fn tell(text: &mut String, name: &str, question: &Criteria, standard: &Verdict, early: Option<&Verdict>) {
    let mut say = |said: String| line(text, said);
    say(name.to_owned());
    let verdicts = [("standard", Some(standard)), ("early", early)];
    for (name, verdict) in verdicts.iter().filter_map(|(name, verdict)| Some((*name, (*verdict)?))) {
        match &verdict.told {
            Err(refused) => {
                say(format!("  {name:<9} refused: {}", refused.reason()));
                say(format!("            have {}; need {}", refused.have(), refused.need()));
                say(format!("            remedy: {}", refused.remedy()));
            }
            Ok(genuine) => {
                let advisories = match genuine.advisories() {
                    [] => String::new(),
                    advisories => format!(", {}", advisories.join(", ")),
                };
                let (status, number) = (genuine.status(), genuine.evaluation_number());
                say(format!("  {name:<9} {status}, evaluation number {number}{advisories}"));
                genuine.shortfalls().iter().for_each(|missing| say(format!("            {missing}")));
            }
        }
        if question.policy.is_some() {
            match &verdict.accepted {
                Ok(()) => say("            the manifest accepts it".to_owned()),
                Err(why_not) => say(format!("            the manifest does not accept it: {why_not}")),
            }
        }
        if let (Some(date), "early", Err(_)) = (question.standard_from, name, &verdict.accepted) {
            say(match question.now.until(date) {
                0 => format!("            the standard since {date}: fetch it"),
                left => format!("            the standard from {date} on: {} left", span(left)),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_tdx::date::DAY;
    use zipnet_tdx::manifest::{Manifest, ReleaseSecret};
    use zipnet_tdx::measurement::{Measurement, ReportData};
    use zipnet_tdx_mock::platform::{Build, FMSPC, Guest, Machine};
    use zipnet_tdx_mock::timeline::{Recovery, Timeline, Update};
    use zipnet_tdx_mock::vendor::{Level, Vendor};

    use super::*;

    const SINCE: Date = Date(1_767_225_600);

    /// A platform on this day. A TCB recovery enters the early collateral on day 100, and the standard one on day 300.
    #[expect(clippy::disallowed_methods, reason = "a test may have a root of its own")]
    fn question(day: u64) -> (Criteria, Vec<(String, Vec<u8>)>) {
        let vendor = Vendor::new(b"tcb-status", SINCE);
        let now = SINCE.after(day * DAY);
        let mut level = Level::default_at(SINCE.after(90 * DAY));
        level.sgx[1] = 6;
        let timeline = Timeline {
            recoveries: vec![Recovery {
                early: SINCE.after(100 * DAY),
                standard: SINCE.after(300 * DAY),
                level,
                advisory: "INTEL-SA-09999".to_owned(),
            }],
            ..Timeline::quiet(FMSPC, SINCE)
        };
        let fetch = |update| {
            let file = vendor.collateral(&timeline.fetch(now, update));
            vec![Collateral::from_json(&file).expect("it was made to be read")]
        };
        let machine = Machine::new(&vendor, "machine", Build::default());
        let quote = machine.quote(&Guest::new(Measurement([1; 48])), &ReportData([0; 64]));
        let question = Criteria {
            verifier: Verifier::new(vendor.root()),
            standard: fetch(Update::Standard),
            early: Some(fetch(Update::Early)),
            standard_from: Some(SINCE.after(300 * DAY)),
            policy: None,
            now,
        };
        (question, vec![("quote.bin".to_owned(), quote)])
    }

    #[test]
    fn a_recovery_is_told_before_it_refuses_anybody() {
        let (question, quotes) = question(99);
        assert_eq!(question.answer(&quotes).code, 0);

        let (question, quotes) = self::question(146);
        let answer = question.answer(&quotes);
        assert_eq!(answer.code, 1);
        assert_eq!(
            answer.text,
            "quote.bin\n  \
             standard  UpToDate, evaluation number 20\n  \
             early     OutOfDate, evaluation number 21, INTEL-SA-09999\n            \
             SGX 1 (SGX Late Microcode Update): have 4, need 6; update BIOS or microcode\n            \
             the standard from 2026-10-28T00:00:00Z on: 154 days left\n"
        );
        assert_eq!(answer.value["quotes"][0]["early"]["told"]["shortfalls"][0]["need"], 6);

        let (question, quotes) = self::question(300);
        let answer = question.answer(&quotes);
        assert_eq!(answer.code, 2);
        assert!(answer.text.contains("the standard since 2026-10-28T00:00:00Z: fetch it"), "{}", answer.text);
    }

    #[test]
    fn a_manifest_decides_what_will_do() {
        let secret = ReleaseSecret::from_seed(&[7; 32]);
        let policy = |statuses: &[Status], grace_days| {
            let manifest = Manifest {
                accepted_statuses: statuses.to_vec(),
                accepted_advisories: vec!["INTEL-SA-09999".to_owned()],
                grace_days,
                ..Manifest::new(1, SINCE)
            };
            Some(
                Policy::new(manifest.sign(&secret).expect("it is right"), &secret.public(), SINCE)
                    .expect("it is signed"),
            )
        };
        let (mut question, quotes) = question(300);
        // The platform's TCB level was the newest one 300 days ago.
        question.policy = policy(&[Status::UpToDate, Status::OutOfDate], 300);
        let answer = question.answer(&quotes);
        assert_eq!(answer.code, 0, "{}", answer.text);
        assert!(answer.text.contains("the manifest accepts it"), "{}", answer.text);
        question.policy = policy(&[Status::UpToDate, Status::OutOfDate], 299);
        let answer = question.answer(&quotes);
        assert_eq!(answer.code, 2);
        assert!(answer.text.contains("does not accept it: grace-over"), "{}", answer.text);
    }

    #[test]
    fn collateral_that_is_soon_over_is_told() {
        let (mut question, quotes) = question(10);
        for (days, code) in [(0, 0), (15, 0), (16, 1), (29, 1), (30, 2)] {
            question.now = SINCE.after((10 + days) * DAY);
            let answer = question.answer(&quotes);
            assert_eq!(answer.code, code, "after {days} days: {}", answer.text);
        }
    }
}

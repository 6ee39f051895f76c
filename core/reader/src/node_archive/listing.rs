//! The listing by which aggregators compare their histories. Nothing in it is signed, so it only says what to download.

use core::time::Duration;
use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};
use zipnet_core::archive::File;
use zipnet_core::types::id::{LogId, Round};
use zipnet_facts::text::decode;
use zipnet_link::control::{FillPlan, WantedFile};

use super::survey::{Chain, Survey};
use crate::Catalog;
use crate::layout::{
    HISTORIES, PARTIAL, SEALED, file_name, is_public, parameters_text, parse_log, parse_parameters,
};

/// The largest file that a peer can make this node accept by claiming other round parameters.
const FOREIGN_BYTES_MAX: u64 = 256 << 20;
/// More than an instance has operators. Each history costs the event loop a signature check.
const HISTORIES_MAX: usize = 256;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Listing {
    /// Oldest first, like their files.
    logs: Vec<ListedLog>,
    /// The files of the operators' histories.
    histories: BTreeSet<String>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ListedLog {
    id: String,
    /// The log's file `parameters`.
    parameters: String,
    files: Vec<ListedFile>,
}

#[derive(Debug, Serialize, Deserialize)]
struct ListedFile {
    number: u64,
    sealed: bool,
    /// Rounded up.
    age_s: u64,
    /// The first and the last round of each unbroken chain of confirmed records.
    rounds: Vec<[u64; 2]>,
}

impl Listing {
    pub(super) fn of(catalog: &Catalog, survey: &Survey) -> io::Result<Self> {
        let mut logs = Vec::new();
        for (log, _) in catalog.index().logs {
            let files = catalog.numbers(log).into_iter().map(|number| ListedFile {
                number,
                sealed: catalog.store.age(&file_name(log, number, SEALED)).is_some(),
                age_s: catalog.age(log, number).unwrap_or_default().as_secs().saturating_add(1),
                rounds: survey
                    .confirmed(log, number)
                    .iter()
                    .map(|chain| [chain.first.0, chain.last.0])
                    .collect(),
            });
            let parameters = parameters_text(&catalog.params_of(log));
            logs.push(ListedLog { id: log.to_string(), parameters, files: files.collect() });
        }
        Ok(Self { logs, histories: histories(catalog)? })
    }

    /// A malformed listing offers nothing.
    pub(super) fn parse(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_default()
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("it is plain data")
    }

    /// What a peer with this listing has, and this archive lacks. The servers supply the records from `live` on.
    pub(super) fn beyond(
        &self,
        catalog: &Catalog,
        survey: &Survey,
        live: Option<(LogId, Round)>,
    ) -> io::Result<FillPlan> {
        let mut files = Vec::new();
        let mut next_log = live.map(|(log, _)| log);
        for listed in self.logs.iter().rev() {
            let Some(log) = parse_log(&listed.id).filter(|log| !catalog.is_foreign(*log)) else { continue };
            let Some(claimed) = parse_parameters(listed.parameters.as_bytes()) else { continue };

            let live_round = live.filter(|(live_log, _)| *live_log == log).map(|(_, round)| round);
            next_log.take_if(|next| *next == log);
            let is_known = live_round.is_some() || !catalog.numbers(log).is_empty();
            let params = if is_known { catalog.params_of(log) } else { claimed };
            let bytes_max =
                File::bytes_max(&params).min(File::bytes_max(&catalog.params).max(FOREIGN_BYTES_MAX));

            let offered = listed.files.iter().rev();
            for file in offered.filter(|file| file.exceeds(survey.confirmed(log, file.number), live_round)) {
                let name = file_name(log, file.number, if file.sealed { SEALED } else { PARTIAL });
                let age = Duration::from_secs(file.age_s);
                files.push(WantedFile { name, bytes_max, log, number: file.number, params, next_log, age });
            }
            next_log = Some(log);
        }
        files.reverse();

        let histories =
            self.histories.difference(&histories(catalog)?).take(HISTORIES_MAX).cloned().collect();
        Ok(FillPlan { files, histories })
    }
}

impl ListedFile {
    /// Whether it has a record before the live one that the own file lacks.
    fn exceeds(&self, own: &[Chain], live: Option<Round>) -> bool {
        let end = live.map_or(u64::MAX, |round| round.0.saturating_sub(1));
        let mut offered = self.rounds.iter().filter(|[first, _]| *first <= end);
        offered.any(|&[first, last]| {
            !own.iter().any(|chain| chain.first.0 <= first && last.min(end) <= chain.last.0)
        })
    }
}

fn histories(catalog: &Catalog) -> io::Result<BTreeSet<String>> {
    let names = catalog.store.list(HISTORIES)?.into_iter().map(|file| format!("{HISTORIES}/{file}"));
    let mut texts = BTreeSet::new();
    for name in names.filter(|name| is_public(name)) {
        texts.extend(catalog.store.read(&name)?.and_then(|bytes| decode(&bytes).ok().map(String::from)));
    }
    Ok(texts)
}

//! Finds the files of an archive whose period is over. It needs only their dates, so it works on a damaged archive too.

use core::time::Duration;
use std::io;

use super::Store;
use crate::layout::{order_name, parameters_name, parse_log};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Any file in a log's folder may hold messages, whatever its name, except the two that describe the log.
pub(crate) fn expired_files(
    store: &dyn Store,
    period: Duration,
    warn: impl FnOnce(String),
) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for log in store.list("")?.iter().filter_map(|name| parse_log(name)) {
        let descriptions = [parameters_name(log), order_name(log)];
        let files = store.list(&log.to_string())?.into_iter().map(|file| format!("{log}/{file}"));
        names.extend(files.filter(|name| !descriptions.contains(name)));
    }

    let mut expired = Vec::new();
    let mut age_max = Duration::ZERO;
    for name in names {
        match store.age(&name) {
            // It was written while the calendar was ahead. A failure must not keep the other files from expiring.
            None => store.set_age(&name, Duration::ZERO).unwrap_or_default(),
            Some(age) if age >= period => {
                age_max = age_max.max(age);
                expired.push(name);
            }
            Some(_) => {}
        }
    }

    if age_max > period.saturating_add(DAY) {
        warn(format!(
            "deleting expired records that are up to {} days old by this machine's calendar; if that is \
             unexpected, check its date",
            age_max.as_secs() / DAY.as_secs()
        ));
    }
    Ok(expired)
}

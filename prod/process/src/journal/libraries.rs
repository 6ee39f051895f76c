//! Forwards what openraft and quinn log through `tracing` to the journal, if `RUST_LOG` names one of them.

use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields as _, Writer};
use tracing_subscriber::layer::{Context, SubscriberExt as _};

use super::Journal;

const LIBRARIES: [&str; 2] = ["openraft", "quinn"];

/// Installs the subscriber of this process, if the filter names a library.
pub(super) fn subscribe(journal: &Journal, filter: &str) {
    let is_named = |library: &&str| filter.split(',').any(|directive| directive.trim().starts_with(library));
    let named: Vec<_> = LIBRARIES.into_iter().filter(is_named).collect();
    if named.is_empty() {
        return;
    }
    let filtering = journal.clone();
    let is_wanted = move |metadata: &Metadata<'_>| {
        metadata.is_event()
            && named.iter().any(|library| metadata.target().starts_with(library))
            && filtering.enables(level(metadata), metadata.target())
    };
    let subscriber =
        tracing_subscriber::registry().with(Lines(journal.clone()).with_filter(filter_fn(is_wanted)));
    // A program that has a subscriber of its own keeps it.
    drop(tracing::subscriber::set_global_default(subscriber));
}

fn level(metadata: &Metadata<'_>) -> log::Level {
    metadata.level().as_str().parse().unwrap_or(log::Level::Trace)
}

struct Lines(Journal);

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut message = String::new();
        if DefaultFields::new().format_fields(Writer::new(&mut message), event).is_ok() {
            self.0.pass_on(event.metadata().level().as_str(), event.metadata().target(), &message);
        }
    }
}

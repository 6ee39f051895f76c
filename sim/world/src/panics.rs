//! Catches a node's panic and reports it as a finding, instead of aborting the run.

use core::cell::{Cell, RefCell};
use core::future::{Future, pending, poll_fn};
use core::panic::AssertUnwindSafe;
use std::panic::{self, PanicHookInfo};
use std::sync::Once;

use futures_util::FutureExt as _;

use crate::loops::Meter;

/// The source folders of code that runs within a node's tasks but is not part of the node.
const OURS: [&str; 3] = ["sim/", "reports/", "scenarios/"];

/// Receives the location and message of a node's panic, while its task is still the current one.
type Witness = Box<dyn Fn(String)>;

thread_local! {
    static WITNESS: RefCell<Option<Witness>> = const { RefCell::new(None) };
    /// A task of a node is being polled.
    static IN_NODE: Cell<bool> = const { Cell::new(false) };
    /// The message of the node panic that is unwinding.
    static SAID: Cell<Option<String>> = const { Cell::new(None) };
    static OTHER_CATCHER: Cell<fn() -> bool> = const { Cell::new(|| false) };
}

/// Registers another release's [`zipnet_node::integrity::catches_panics`] for this thread.
pub fn also_caught_by(catches_panics: fn() -> bool) {
    OTHER_CATCHER.set(catches_panics);
}

/// While `run` runs on this thread, panics of nodes go to the witness. All others end the process as usual.
pub fn witnessed<T>(witness: impl Fn(String) + 'static, run: impl FnOnce() -> T) -> T {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = panic::take_hook();
        panic::set_hook(Box::new(move |panic| match of_a_node(panic) {
            _ if zipnet_node::integrity::catches_panics() || OTHER_CATCHER.get()() => {}
            Some(said) => SAID.set(Some(said)),
            None => usual(panic),
        }));
    });
    WITNESS.set(Some(Box::new(witness)));
    let ran = run();
    WITNESS.take();
    ran
}

/// A task of a node. If it panics or loops while a witness is installed, it never completes.
pub(crate) fn contained<F: Future>(task: F) -> impl Future<Output = F::Output> {
    let mut task = AssertUnwindSafe(Box::pin(task)).catch_unwind();
    async move {
        let mut meter = Meter::default();
        let polled = poll_fn(|context| {
            IN_NODE.set(true);
            let polled = meter.poll(|| task.poll_unpin(context));
            IN_NODE.set(false);
            polled
        });
        match polled.await {
            Ok(output) => return output,
            Err(payload) => {
                let Some(said) = SAID.take() else { panic::resume_unwind(payload) };
                WITNESS.with_borrow(|witness| witness.as_ref().map(|witness| witness(said)));
            }
        }
        pending().await
    }
}

fn of_a_node(panic: &PanicHookInfo<'_>) -> Option<String> {
    let place = panic.location().filter(|_| IN_NODE.get() && WITNESS.with_borrow(Option::is_some))?;
    let is_ours = OURS.iter().any(|folder| place.file().starts_with(folder));
    let said = panic.payload_as_str().unwrap_or("an unreadable panic message");
    (!is_ours).then(|| format!("{}:{}: {said}", portable(place.file()), place.line()))
}

/// Shortens a dependency's path to start at the crate name, because the rest differs between machines.
fn portable(file: &str) -> &str {
    let folder = file.rsplit_once("/src/").filter(|_| file.starts_with('/'));
    folder.and_then(|(folder, _)| file.get(folder.rfind('/')? + 1..)).unwrap_or(file)
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;

    /// What the witness receives from a task, or that the panic propagated.
    fn heard(task: impl Future) -> Result<Option<String>, ()> {
        let heard = Rc::new(Cell::new(None));
        let sink = Rc::clone(&heard);
        let run = AssertUnwindSafe(|| drop(contained(task).now_or_never()));
        witnessed(move |said| sink.set(Some(said)), || panic::catch_unwind(run)).map_err(drop)?;
        Ok(heard.take())
    }

    #[test]
    fn a_panic_is_the_nodes_unless_it_is_in_the_simulator() {
        assert_eq!(heard(async {}), Ok(None));
        let said = heard(async { bytes::Bytes::new().split_to(1) }).unwrap().unwrap();
        assert!(said.starts_with("bytes-1.") && said.contains("out of bounds"), "{said}");
        assert_eq!(heard(async { crate::random::Random::new(0).below(0) }), Err(()));
    }
}

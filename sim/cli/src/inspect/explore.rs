//! An interactive trace viewer. This file handles the terminal and replays; [`view`] handles keys and rendering.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use console::Term;
use zipnet_reports::events::{Event, Events};
use zipnet_reports_format::Exit;

use crate::inspect::trace;
use crate::sweep::process::{self, Fence, Job};
use crate::ui::streams::{fail, to_stderr};

mod view;

use view::{Next, View};

/// The escape sequences that enter and leave the alternate screen, with the cursor hidden and line wrapping off.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// A trace to walk through.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// The trace.
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// A guard that restores the terminal on drop, also after a panic.
struct Screen(Term);

/// Shows a trace until the user quits.
pub(crate) fn run(flags: &Flags) -> Result<Exit, Exit> {
    let trace = trace::read(&flags.file)?;
    if !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return Err(fail(Exit::Configuration, "explore needs a terminal; show, query and export do not"));
    }
    if let Some(damage) = &trace.damage {
        to_stderr(&format!("warning: {damage}"));
    }
    let events = Events::read(&trace.events);
    let verdict = trace.result.as_ref().map_or("damaged", |result| result.verdict.name());
    let title = format!("{verdict}: {} seed {}", trace.header.scenario, trace.header.seed);
    let failure = trace.result.as_ref().and_then(|result| result.failure.as_ref());
    let Some(mut view) = View::new(title, &events, failure) else {
        return Err(fail(Exit::NothingSelected, "there is no event in this trace"));
    };
    if let Some(focus) = trace.result.as_ref().and_then(|result| events.focus(result.verdict, failure?)) {
        view.start_at(focus);
    }
    show(view, &Job::of_trace(&trace.header))
        .map_err(|reason| fail(Exit::Configuration, format!("failed to use the terminal: {reason}")))?;
    Ok(trace::exit(&trace))
}

fn show(mut view: View<'_>, job: &Job) -> io::Result<()> {
    let fence = Arc::new(Fence::default());
    let at_interrupt = Arc::clone(&fence);
    ctrlc::set_handler(move || at_interrupt.close("interrupted")).map_err(io::Error::other)?;
    let screen = Screen(Term::buffered_stdout());
    screen.0.write_str(ENTER)?;
    while !fence.is_closed() {
        screen.draw(&mut view)?;
        match view.press(&screen.0.read_key_raw()?) {
            Next::Draw => {}
            Next::Quit => break,
            Next::Ask => {
                screen.draw(&mut view)?;
                view.answer(statuses(job, view.event(), &fence));
            }
        }
    }
    Ok(())
}

/// The status of each node after an event, if this build reproduces that event at the same nanosecond.
fn statuses(job: &Job, event: &Event<'_>, fence: &Fence) -> Result<BTreeMap<String, String>, String> {
    let window = event.number..event.number.saturating_add(1);
    let result = process::again(&Job { until: Some(event.number), ..job.clone() }, Some(&window), fence)?;
    if Events::read(&result.window.concat()).all() != [*event] {
        Err("This build produces a different run. `zipnet-sim replay` shows the first difference.".to_owned())
    } else if result.statuses.is_empty() {
        Err("The run ends before the nodes can answer. Try an earlier event.".to_owned())
    } else {
        Ok(result.statuses)
    }
}

impl Screen {
    fn draw(&self, view: &mut View<'_>) -> io::Result<()> {
        let (height, width) = self.0.size();
        for (row, line) in view.lines(width.into(), height.into()).iter().enumerate() {
            self.0.move_cursor_to(0, row)?;
            self.0.clear_line()?;
            self.0.write_str(&line.style.apply_to(&line.text).to_string())?;
        }
        self.0.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // A closed terminal does not need restoring.
        drop(self.0.write_str(LEAVE).and_then(|()| self.0.flush()));
    }
}

// This is appended to the simulator's main.rs, whose `main` is renamed.
//
// A sweep starts each run without an environment, so the probes are controlled through the binary's folder. The file
// `mutant` has the slot to switch on. If there is a folder `runs`, each process leaves its arguments and slots there.
fn main() -> std::process::ExitCode {
    use std::sync::atomic::Ordering::Relaxed;

    use zipnet_core::probe::{ACTIVE, SLOTS};

    let binary = std::env::current_exe().expect("the binary has a path");
    let slot = std::fs::read_to_string(binary.with_file_name("mutant"));
    ACTIVE.store(slot.map_or(usize::MAX, |slot| slot.parse().expect("the file has a number")), Relaxed);
    let code = plain_main();
    let runs = binary.with_file_name("runs");
    if runs.is_dir() {
        let arguments = std::env::args().skip(1).collect::<Vec<_>>().join("\0");
        let slots: String = SLOTS.iter().rev().map(|slot| if slot.load(Relaxed) { '1' } else { '0' }).collect();
        std::fs::write(runs.join(std::process::id().to_string()), format!("{arguments}\n{slots}"))
            .expect("the folder is writable");
    }
    code
}

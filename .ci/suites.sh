# shellcheck shell=bash
# The simulations of CI. `.ci/run` runs them as stages, and `.ci/coverage` with an instrumented simulator.

simulator=target/debug/zipnet-sim
baseline=(--baseline scenarios/baseline.jsonl)

sweep() { "$simulator" run "${@:2}" --junit "out/$1.xml"; }

stage_runbooks() {
  "$simulator" doctor
  # What is made twice is also compared with a run in which no client writes.
  sweep runbooks scenarios/runbooks --seeds 10 --check-determinism 0.2 "${baseline[@]}"
  sweep hardened scenarios/runbooks --hardened --seeds 3
  sweep coded scenarios/runbooks --layout coded --seeds 3
}

# A regression costs about half as much as a fault scenario. A generated procedure is as cheap, and differs with each seed.
stage_faults() {
  sweep faults scenarios/faults --seeds 6 "${baseline[@]}"
  sweep regressions scenarios/regressions --seeds 8 "${baseline[@]}"
  # The canaries' stage runs seed 0 without the defect.
  sweep no-defect no-defect:scenarios/canaries --seeds 1..3 --check-determinism 0
  sweep generated scenarios/faults/mixed-features.toml --seeds 12..51
}

stage_large() { sweep large .ci/large/25-servers.toml --seeds 1 --check-determinism 0; }

stage_misuse() { sweep misuse --builtin misuse --control --seeds 5 "${baseline[@]}"; }

stage_canaries() { sweep canaries --builtin canaries; }

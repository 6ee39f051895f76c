# shellcheck shell=bash
# The simulations of CI. `.ci/run` runs them as stages, and `.ci/coverage` with an instrumented simulator.

simulator=target/debug/zipnet-sim

sweep() { "$simulator" run "${@:2}" --junit "out/$1.xml"; }

# Every scenario, with as many of the seeds below as fit its budget. It gets more if a check over all seeds needs them.
stage_sweeps() {
  local sample=(--check-determinism 0.02)
  "$simulator" doctor
  sweep short-recommended {,coded:}scenarios/runbooks --recommended --seed 0 "${sample[@]}"
  sweep short-runbooks scenarios/runbooks --seeds 2 "${sample[@]}"
  sweep short-regressions scenarios/regressions --seeds 8 --event-budget 40000 "${sample[@]}"
  sweep short-misuse --builtin misuse --control --seeds 5 --event-budget 30000 "${sample[@]}"
  sweep short-faults scenarios/faults --seeds 6 --event-budget 55000 "${sample[@]}"
  stage_generated
  stage_canaries
}

stage_runbooks() {
  # What is made twice is also compared with a run in which no client writes.
  sweep runbooks scenarios/runbooks --seeds 8 --check-determinism 0.2
  sweep recommended {,coded:}scenarios/runbooks --recommended --seeds 1..3
  sweep coded scenarios/runbooks --layout coded --seeds 3
}

stage_releases() {
  local simulator=target/debug/zipnet-sim-releases
  sweep releases scenarios/runbooks --releases mixed --seeds 5
  sweep releases-recommended {,coded:}scenarios/runbooks --releases mixed --recommended --seed 0
}

stage_faults() {
  sweep faults scenarios/faults --seeds 6
  sweep regressions scenarios/regressions --seeds 8
  # The search for a canary's defect runs seed 0 without it.
  sweep no-defect no-defect:scenarios/canaries --seeds 1..3 --check-determinism 0
}

# These few scenarios show most kinds of log lines and messages. `.ci/mutants` needs their files, and not a `--tag`.
stage_baseline() {
  local files
  mapfile -t files < <(grep --files-with-matches '^tags = .*"baseline"' scenarios/*/*.toml)
  sweep baseline "${files[@]}" --seeds 6 --check-determinism 0 --baseline scenarios/baseline.jsonl
}

stage_large() { sweep large .ci/large/25-servers.toml --seeds 1 --check-determinism 0; }

stage_misuse() { sweep misuse --builtin misuse --control --seeds 5; }

stage_generated() { sweep generated scenarios/faults/mixed-features.toml --seeds 12..51; }

stage_canaries() { sweep canaries --builtin canaries; }

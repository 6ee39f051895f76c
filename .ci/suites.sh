# shellcheck shell=bash
# The simulations of CI. `.ci/run` runs them as stages, and `.ci/coverage` with an instrumented simulator.

simulator=target/debug/zipnet-sim

sweep() { "$simulator" run "${@:2}" --junit "out/$1.xml"; }

# A scripted scenario takes the same path in every seed, so each gets one, unless a check over all seeds needs more. Most of
# the time goes to generated procedures. The long random scenarios are left to `faults`.
stage_sweeps() {
  local once=(--event-budget 1 --check-determinism 0.02) faults regressions
  mapfile -t faults < <(grep --extended-regexp --files-without-match '^tags = .*"(long|generated)"' scenarios/faults/*.toml)
  mapfile -t regressions < <(grep --files-without-match '^tags = .*"long"' scenarios/regressions/*.toml)
  "$simulator" doctor
  sweep short-runbooks scenarios/runbooks --seeds 2 --check-determinism 0.02 --results out/short-runbooks.jsonl
  python3 .ci/pauses.py out/short-runbooks.jsonl
  sweep short-regressions "${regressions[@]}" --seeds 8 "${once[@]}"
  sweep short-coded-regressions "${regressions[@]/#/coded:}" --seed 1 --check-determinism 0.02
  sweep short-misuse scenarios/misuse --control --seeds 5 "${once[@]}"
  sweep short-faults "${faults[@]}" --control --seeds 6 "${once[@]}"
  stage_generated
  stage_canaries
}

# Not a stage: `.ci/mutants` leaves `sweeps` out, and records these runs of it, which no other stage repeats.
first_seeds() { sweep first-seeds scenarios/{runbooks,faults,regressions} --seed 0 --check-determinism 0; }

stage_runbooks() {
  # `sweeps` has seeds 0 and 1. What is made twice is also compared with a run in which no client writes.
  sweep runbooks scenarios/runbooks --seeds 2..7 --check-determinism 0.2
  sweep slots scenarios/runbooks --layout slots --seeds 2
}

stage_steps() { sweep steps scenarios/runbooks --mutate --seeds 6 --check-determinism 0; }

stage_releases() {
  local simulator=target/debug/zipnet-sim-releases
  if .ci/releases --can-link; then
    sweep releases scenarios/runbooks --releases mixed --seeds 5
  else
    sweep releases {upgrade,rollback}:scenarios/runbooks/25-upgrade-with-a-restart.toml --seeds 20
  fi
}

stage_faults() {
  # `sweeps` has seed 0 of the others.
  sweep long scenarios/{faults,regressions} --tag long --seed 0
  sweep faults scenarios/faults --seeds 1..5
  sweep regressions scenarios/regressions --seeds 1..7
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

stage_generated() {
  sweep generated scenarios/faults/mixed-features.toml --seeds 150 --check-determinism 0.02
  sweep generated-plain scenarios/faults/any-order.toml --seeds 10 --check-determinism 0.02
  sweep generated-commands scenarios/faults/operated-changes.toml --seeds 10 --check-determinism 0.02
}

stage_canaries() { sweep canaries --builtin canaries; }

name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The first seed of an earlier run (new seeds by default)
        required: false

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        parts: [checks, simulated]
    # The emulated guests need root, Debian's packages and a network namespace.
    container:
      image: rust:1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade check builds the latest release from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      # For the tests of web hosting.
      - run: apt-get update && apt-get install --yes --no-install-recommends nginx-light
      - uses: actions/cache/restore@v6
        id: memory
        with:
          path: out/nightly-memory
          key: nightly-${{ matrix.parts }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-${{ matrix.parts }}-
      # GitHub ends a job after 360 minutes, including the build.
      - run: .ci/nightly --strict 330 ${{ matrix.parts }}
        env:
          SEED: ${{ inputs.seed }}
          # The job `engines` has these.
          MAY_LEAVE_OUT: images cluster planted kubernetes workflow
      - uses: actions/cache/save@v6
        if: always() && steps.memory.outcome == 'success'
        with:
          path: out/nightly-memory
          key: ${{ steps.memory.outputs.cache-primary-key }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: nightly-${{ matrix.parts }}
          path: out/nightly

  # These need the runner's own Docker engine.
  engines:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      # sudo clears the environment. rustup finds its toolchain through HOME.
      - run: >-
          sudo env "HOME=$HOME" "PATH=$PATH" "SEED=$SEED" "MAY_LEAVE_OUT=$MAY_LEAVE_OUT"
          .ci/nightly --strict 330 images cluster planted kubernetes workflow
        env:
          SEED: ${{ inputs.seed }}
          # Kubernetes needs cgroup v1, which the runners lack, and the workflow's container has no micromamba.
          MAY_LEAVE_OUT: kubernetes workflow
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: nightly-engines
          path: out/nightly

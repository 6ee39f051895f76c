name: full

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: full-${{ github.ref }}

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # Some stages need root and Debian's packages. `--init` reaps the nodes that tests kill. Other tests mount file
    # systems, create namespaces, or use IPv6 on loopback.
    container:
      image: rust:1-bookworm
      options: --init --privileged --sysctl net.ipv6.conf.all.disable_ipv6=0
    env:
      CHECK_ADVISORIES: "1"
      # The next job has this stage.
      MAY_LEAVE_OUT: containers
      # Only some runners have AVX-512.
      MAY_LACK_KERNEL: vaes-512
    steps:
      - uses: actions/checkout@v7
        with:
          # The latest release's tests come from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run --strict full
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: full
          path: |
            out/ci
            out/procedures
            out/*.txt
            out/*.xml

  # This needs the runner's own Docker engine.
  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      # sudo clears the environment. rustup finds its toolchain through HOME.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" "CI=$CI" .ci/run --strict containers

  # The integration tests and `.ci/run` need Linux.
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - run: cargo build --locked --bins
      - run: target/debug/zipnet-sim run scenarios/runbooks --seeds 2
      - run: target/debug/zipnet local --rounds 3 --period 1s
      - run: . .ci/tools.sh && cd "$RUNNER_TEMP" && check_page "$GITHUB_WORKSPACE/target/debug/zipnet"
      - run: cargo test --locked --workspace --lib --no-fail-fast

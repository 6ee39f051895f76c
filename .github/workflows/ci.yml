name: ci

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    # The job compiles from scratch, and a runner may have only two cores.
    timeout-minutes: 90
    # Some stages need root and Debian's packages. `--init` reaps the nodes that tests kill. Other tests mount file
    # systems, create namespaces, or use IPv6 on loopback.
    container:
      image: rust:1-bookworm
      options: --init --privileged --sysctl net.ipv6.conf.all.disable_ipv6=0
    env:
      CHECK_ADVISORIES: "1"
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      # It installs actionlint and biome.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run --strict
        env:
          # Only some runners have AVX-512.
          MAY_LACK_KERNEL: vaes-512
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: ci
          path: |
            out/ci
            out/procedures
            out/*.txt
            out/*.xml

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
    runs-on: ubuntu-latest
    # The job compiles from scratch, and a runner may have only two cores.
    timeout-minutes: 180
    # Some stages need root and Debian's packages. `--init` reaps the nodes that tests kill.
    container:
      image: rust:1-bookworm
      options: --init
    env:
      CHECK_ADVISORIES: "1"
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: ci
          path: |
            out/ci
            out/procedures
            out/*.txt
            out/*.xml

  # The container above has no actionlint, so `.ci/run` leaves this check out.
  workflows:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
      - uses: docker://rhysd/actionlint:1.7.12

# Runs the scenarios of this repository in the zipnet simulator.
#
# Repository variables (Settings > Secrets and variables > Actions > Variables):
#   ZIPNET_GIT_URL  the git URL of zipnet (required)
#   ZIPNET_GIT_REV  the commit to install (default: the latest). A seed repeats
#                   its run only with the same build, so pin this.
name: zipnet scenarios

on: [push, pull_request]

permissions:
  contents: read

jobs:
  scenarios:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    env:
      ZIPNET_GIT_URL: ${{ vars.ZIPNET_GIT_URL }}
      ZIPNET_GIT_REV: ${{ vars.ZIPNET_GIT_REV }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7

      - name: Find the zipnet commit
        id: zipnet
        run: |
          if [ -z "$ZIPNET_GIT_URL" ]; then
            echo "::error::Set the repository variable ZIPNET_GIT_URL to the git URL of zipnet."
            exit 1
          fi
          rev=${ZIPNET_GIT_REV:-$(git ls-remote --exit-code "$ZIPNET_GIT_URL" HEAD | awk 'NR == 1 { print $1 }')}
          echo "rev=$rev" >>"$GITHUB_OUTPUT"

      - uses: actions/cache/restore@v6
        id: cache
        with:
          path: ~/.cargo/bin/zipnet-sim
          key: zipnet-sim-${{ runner.os }}-${{ runner.arch }}-${{ steps.zipnet.outputs.rev }}

      - name: Install the simulator
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          SOURCE_COMMIT: ${{ steps.zipnet.outputs.rev }}
          RUSTUP_TOOLCHAIN: "@RUST_VERSION@"
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          RUSTFLAGS="--cfg madsim" cargo install --locked --git "$ZIPNET_GIT_URL" zipnet-sim --rev "$SOURCE_COMMIT"

      # Saved here, so that a failing scenario does not cost another build.
      - uses: actions/cache/save@v6
        if: steps.cache.outputs.cache-hit != 'true'
        with:
          path: ~/.cargo/bin/zipnet-sim
          key: ${{ steps.cache.outputs.cache-primary-key }}

      - name: Run the scenarios
        run: |
          zipnet-sim run scenarios --seeds 20 --junit out/junit.xml --report out/report.html --traces out/traces

      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: zipnet-scenarios
          path: out
          if-no-files-found: ignore

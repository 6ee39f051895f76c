# Runs the scenarios of this repository in the zipnet simulator.
#
# ZIPNET_GIT_URL is the git URL of zipnet, and ZIPNET_GIT_REV the commit to
# install (if empty, the latest). A release is downloaded, and any other commit
# is compiled. A seed repeats its run only with one build.
# Repository variables of these names override the values below, but GitHub does
# not pass them to pull requests from forks.
name: zipnet scenarios

on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  scenarios:
    runs-on: ubuntu-latest
    timeout-minutes: 140
    env:
      ZIPNET_GIT_URL: ${{ vars.ZIPNET_GIT_URL || '@GIT_URL@' }}
      ZIPNET_GIT_REV: ${{ vars.ZIPNET_GIT_REV || '@GIT_REV@' }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7

      - name: Find the zipnet commit
        id: zipnet
        run: |
          if [ -z "$ZIPNET_GIT_URL" ]; then
            echo "::error::Write the git URL of zipnet into this workflow, as ZIPNET_GIT_URL."
            exit 1
          fi
          rev=${ZIPNET_GIT_REV:-$(git ls-remote --exit-code "$ZIPNET_GIT_URL" HEAD | awk 'NR == 1 { print $1 }')}
          echo "rev=$rev" >>"$GITHUB_OUTPUT"

      - uses: actions/cache/restore@v6
        id: cache
        with:
          path: ~/.cargo/bin/zipnet-sim
          key: zipnet-sim-${{ runner.os }}-${{ runner.arch }}-${{ steps.zipnet.outputs.rev }}

      - name: Download the simulator of a release
        id: download
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          REV: ${{ steps.zipnet.outputs.rev }}
        run: |
          # The second line of an annotated tag has its commit.
          release=$(git ls-remote --tags "$ZIPNET_GIT_URL" 'v*' | awk -v rev="$REV" '
            { sub(/.*\//, "", $2); sub(/\^\{\}$/, "", $2); commits[$2] = $1 }
            END { for (tag in commits) if (tag == rev || index(commits[tag], rev) == 1) print tag, commits[tag] }')
          if [ -z "$release" ]; then exit 0; fi
          read -r tag commit <<<"$release"
          name=zipnet-${tag#v}-$(uname -m)-linux
          cd "$(mktemp -d)"
          for file in SHA256SUMS "$name.tar.gz"; do
            if ! curl --fail --silent --location --retry 3 --remote-name "${ZIPNET_GIT_URL%.git}/releases/download/$tag/$file"; then
              echo "::notice::$file of $tag cannot be downloaded, so the simulator is compiled."
              exit 0
            fi
          done
          if ! grep -F " $name.tar.gz" SHA256SUMS | sha256sum --check --quiet; then
            echo "::error::$name.tar.gz does not have the checksum of the release."
            exit 1
          fi
          tar --extract --file "$name.tar.gz" "$name/bin/zipnet-sim"
          if [[ $("$name/bin/zipnet-sim" build-info) != *"$commit"* ]]; then
            echo "::error::The simulator in $name.tar.gz is not a build of $commit that runs here."
            exit 1
          fi
          install -D "$name/bin/zipnet-sim" ~/.cargo/bin/zipnet-sim
          echo "done=true" >>"$GITHUB_OUTPUT"

      - name: Compile the simulator
        if: steps.cache.outputs.cache-hit != 'true' && steps.download.outputs.done != 'true'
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

      # The seeds that failed last time run first.
      - uses: actions/cache/restore@v6
        id: results
        with:
          path: out/results.jsonl
          key: zipnet-results-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: zipnet-results-

      # The budget ends the sweep before the job's timeout, so that it writes its report.
      - name: Run the scenarios
        run: |
          mkdir -p out
          touch out/results.jsonl
          zipnet-sim run scenarios --seeds 20 --wall-budget 50m \
            --previous out/results.jsonl --results out/results.jsonl \
            --junit out/junit.xml --report out/report.html --traces out/traces

      # Once a week, each procedure is also run with one mistake at a time.
      - name: Check that every step is needed
        if: github.event_name == 'schedule'
        run: zipnet-sim run scenarios --mutate --wall-budget 50m --report out/steps.html

      - uses: actions/cache/save@v6
        if: always() && steps.results.outcome == 'success'
        with:
          path: out/results.jsonl
          key: ${{ steps.results.outputs.cache-primary-key }}

      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: zipnet-scenarios
          path: out
          if-no-files-found: ignore

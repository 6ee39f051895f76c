# Builds and publishes the files of a release. docs/internals/releasing.md has the steps before and after.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The files depend on the C library of the system that builds them.
    container: rust:1-bookworm
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-venv

      - name: Compare the tag with the versions
        run: |
          for manifest in Cargo.toml prod/python/Cargo.toml; do
            if ! grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" "$manifest"; then
              echo "::error::$manifest does not have the version of the tag $GITHUB_REF_NAME"
              exit 1
            fi
          done

      - name: Check that cargo binstall will look here
        run: |
          line="repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\""
          for manifest in prod/Cargo.toml sim/Cargo.toml; do
            if ! grep -qxF "$line" "$manifest"; then
              echo "::error::The table [package] of $manifest needs the line $line"
              exit 1
            fi
          done

      - run: prod/deploy/package
      - run: prod/deploy/sbom

      - name: Build the wheel
        run: |
          python3 -m venv target/tools/maturin
          target/tools/maturin/bin/pip install --constraint prod/python/requirements-dev.txt maturin
          cd prod/python
          ../../target/tools/maturin/bin/maturin build --release --out ../../target/wheel

      - name: Collect the files
        run: |
          mkdir -p out/release
          cp target/debian/*.deb target/tarball/* target/sbom/* target/wheel/*.whl out/release
          target/dist/zipnet-server build-info --format json >out/release/build-info.json
          sums=$(cd out/release && sha256sum -- *)
          echo "$sums" >out/release/SHA256SUMS

      - uses: actions/upload-artifact@v7
        with:
          name: zipnet-${{ github.ref_name }}
          path: out/release
          if-no-files-found: error

  # Only this job may write to the repository, and it runs none of the project's code or dependencies.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: zipnet-${{ github.ref_name }}
      - run: sha256sum --check SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          changelog=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --verify-tag \
            --title "zipnet ${GITHUB_REF_NAME#v}" --notes "Read the [changelog]($changelog) before you upgrade."

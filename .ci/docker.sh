# shellcheck shell=bash
# What the tests on engines share: their prerequisites, the manual's commands, and images that need no registry.
# Source it in the repository's root.

# shellcheck source=.ci/tools.sh
. .ci/tools.sh

# The Containerfile's base images are replaced by these, which are made once and stay in the engine.
# They have this machine's distribution, so that its binaries find their C library.
distribution=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
export RUN_IMAGE=zipnet-test-debian:$distribution
BUILD_IMAGE=zipnet-test-rust:$(rustc --version | cut -d ' ' -f 2)
export BUILD_IMAGE

# Ends the script successfully, and says why.
leave_out() {
  echo "left out: $1"
  exit 0
}

# block PAGE HEADING [NUMBER]: prints the first block of commands in that section of the manual, or a later one.
block() {
  awk -v heading="## $2" -v number="${3:-1}" '/^##+ / { is_inside = $0 == heading }
    /^```$/ { is_printed = 0 } is_printed; is_inside && /^```sh$/ { is_printed = ++seen == number }' "$1" | grep . ||
    { echo "error: $1 lacks the commands under \"$2\"" >&2 && return 1; }
}

need_engine() {
  [ "$(docker info --format '{{.Name}}' 2>/dev/null)" = "$(uname -n)" ] || leave_out "this machine runs no Docker engine"
  [[ $(id -u) -eq 0 && -e /etc/debian_version ]] || leave_out "the tests in containers need root and Debian's packages"
  if docker compose version >/dev/null 2>&1 && docker buildx version >/dev/null 2>&1; then return; fi

  # This build of Buildx does not know its version, so Compose must use its own builder, which version 5 lacks.
  local compose=2.40.1 buildx=0.34.1
  export COMPOSE_BAKE=false DOCKER_CONFIG=$PWD/target/tools/docker-$compose-$buildx
  if [ -e "$DOCKER_CONFIG/cli-plugins" ]; then return; fi
  type micromamba >/dev/null 2>&1 || leave_out "install Docker's Compose and Buildx plugins, or micromamba"
  micromamba create --quiet --yes --prefix "$DOCKER_CONFIG" --channel conda-forge \
    "docker-compose=$compose" "docker-buildx=$buildx"
  ln -s bin "$DOCKER_CONFIG/cli-plugins"
}

has_image() { docker image inspect "$1" >/dev/null 2>&1; }

make_run_image() {
  if has_image "$RUN_IMAGE"; then return; fi
  need_packages debootstrap
  local root=$PWD/target/images/debian
  rm -rf "$root"
  mkdir -p "$root"
  # With its own namespace, an interrupted run leaves nothing mounted.
  unshare --mount debootstrap --variant minbase "$distribution" "$root" >"$root.txt" || { cat "$root.txt" && return 1; }
  rm -r "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
  tar --create --directory "$root" . | docker import - "$RUN_IMAGE" >/dev/null
  rm -r "$root"
}

# The image has this machine's toolchain and certificates, and some of the packages of the official Rust image.
make_build_image() {
  if has_image "$BUILD_IMAGE"; then return; fi
  make_run_image
  local context=target/images/rust toolchain program
  toolchain=$context/rustup/toolchains/$(rustup show active-toolchain | cut -d ' ' -f 1)
  rm -rf "$context"
  mkdir -p "$toolchain" "$context"/{bin,share}
  cp --archive "$(rustc --print sysroot)"/{bin,lib} "$toolchain"
  cp --archive /usr/local/share/ca-certificates "$context/share"
  cp "$(type -P rustup)" "$context/bin"
  for program in cargo cargo-clippy cargo-fmt clippy-driver rustc rustdoc rustfmt; do ln -s rustup "$context/bin/$program"; done
  docker build --quiet --tag "$BUILD_IMAGE" --file - "$context" >/dev/null <<END
FROM $RUN_IMAGE
COPY . /usr/local/
RUN apt-get update && apt-get install --yes --no-install-recommends \
  ca-certificates curl g++ git make procps xz-utils && rm -r /var/lib/apt/lists/*
ENV RUSTUP_HOME=/usr/local/rustup PIP_CERT=/etc/ssl/certs/ca-certificates.crt
RUN rustup default ${toolchain##*/} && rustup set auto-self-update disable
END
  rm -r "$context"
}

# use_prebuilt FOLDER TAG: later builds take the programs of FOLDER, through an image with this tag.
# No image needs the simulator with the latest release, which another stage may be writing.
use_prebuilt() {
  make_run_image
  (cd "$1" && find zipnet* -maxdepth 0 -type f -executable -not -name 'zipnet-sim-releases*' -print0 |
    tar --create --transform 's|^zipnet|out/bin/&|' --null --files-from - --directory / etc/ssl/certs/ca-certificates.crt) |
    docker import - "$2" >/dev/null
  export PREBUILT=$2
}

# build_image nodes|simulator TAG
build_image() {
  docker build --quiet --file prod/deploy/container/Containerfile --target "$1" --tag "$2" \
    --build-arg BUILD_IMAGE --build-arg RUN_IMAGE --build-arg PREBUILT . >/dev/null
}

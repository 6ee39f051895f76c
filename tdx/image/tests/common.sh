# shellcheck shell=bash
# Shared by the scripts that test images. They run in the root of the checkout, with zipnet's commands in PATH.

scratch=$(mktemp -d)
declare -A running

say() { printf -- '-- %s (%s s)\n' "$1" "$SECONDS"; }
fail() {
  printf 'error: %s\n' "$1" >&2
  exit 1
}

# The first signal stops a guest, and the second cuts its power.
cut_power() {
  for _ in 1 2; do
    kill "$@" 2>/dev/null || true
    sleep 1
  done
}
clean() {
  cut_power "${running[@]}"
  wait
  if [ -n "${LOGS:-}" ]; then mkdir -p "$LOGS" && find "$scratch" -maxdepth 1 -name '*.log' -exec cp -t "$LOGS" {} +; fi
  rm -rf "$scratch"
}
trap clean EXIT

# start NAME COMMAND...: runs a command in the background, with a fresh log.
start() {
  local name=$1
  shift
  if [ -f "$scratch/$name.log" ]; then cat "$scratch/$name.log" >>"$scratch/$name.earlier.log"; fi
  : >"$scratch/$name.log"
  "$@" >>"$scratch/$name.log" 2>&1 &
  running[$name]=$!
}

# await NAME PATTERN: waits for a line in the log of a command.
await() {
  local deadline=$((SECONDS + 300))
  until grep -aq -- "$2" "$scratch/$1.log"; do
    if [ "$SECONDS" -ge "$deadline" ] || ! kill -0 "${running[$1]}" 2>/dev/null; then
      grep -aq -- "$2" "$scratch/$1.log" || fail "$1 has not printed \"$2\": $(tail -n 20 "$scratch/$1.log")"
    fi
    sleep 0.5
  done
}

# ends NAME CODE: waits for a command, which must exit with this code.
ends() {
  local code=0
  timeout 300 tail --pid "${running[$1]}" -f /dev/null || fail "$1 is still running: $(tail -n 20 "$scratch/$1.log")"
  wait "${running[$1]}" || code=$?
  unset "running[$1]"
  [ "$code" = "$2" ] || fail "$1 exited with $code instead of $2: $(tail -n 20 "$scratch/$1.log")"
}

# copy_recipe FOLDER: makes FOLDER a checkout with only the image recipe and the downloaded packages.
copy_recipe() {
  mkdir -p "$1/tdx" "$1/target/image"
  cp -r tdx/image "$1/tdx"
  ln -s "$PWD/target/image/packages" "$1/target/image/packages"
}

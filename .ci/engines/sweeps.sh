# shellcheck shell=bash
# What `.ci/kubernetes` and `.ci/slurm` share. They set `engine` first, and define `results_folder`.

# shellcheck source=.ci/docker.sh
. .ci/docker.sh

out=$PWD/out/${engine:?}
state=$PWD/target/engines/$engine
bin=$(realpath --canonicalize-missing "${BIN:-target/debug}")
PATH=$bin:$PATH:/usr/sbin
unset CPUS IMAGE MANIFEST SHARDS START_SECONDS WAIT_SECONDS
namespaces=(--net --uts --ipc --cgroup --pid --mount-proc --kill-child)

fail() {
  echo "error: $1; the logs are in $out" >&2
  exit 1
}

prepare() {
  [[ $(id -u) -eq 0 && -e /etc/debian_version ]] || leave_out "the test needs root and Debian's packages"
  unshare "${namespaces[@]}" true 2>/dev/null || leave_out "the test needs to create namespaces"
  [ -x "$bin/zipnet-sim" ] || fail "$bin has no zipnet-sim"
  mkdir -p "$state"
  exec 9>"$state.lock"
  flock --nonblock 9 || fail "the test is already running"
  rm -rf "$out" "$state"
  mkdir -p "$out" "$state"
  trap stop_engine EXIT
  trap 'exit 143' HUP INT TERM
}

# The end of process 1 ends every other process of its namespace, and with them the mounts and the network.
stop_engine() {
  local job
  trap '' HUP INT TERM
  for job in $(jobs -pr); do pkill -KILL --parent "$job" || kill -KILL "$job" || true; done
  wait
  rm -rf "$state"
}

# Gives the namespaces their own system folders, host name and address, and no route to the outside.
set_up_host() {
  local folder
  [ "$$" -eq 1 ] || fail "this step must run in the test's namespaces"
  for folder in /run /var/lib /var/log; do
    mkdir -p "$state$folder"
    mount --no-mtab --bind "$state$folder" "$folder"
  done
  export HOME=/var/lib/home TMPDIR=/run
  mkdir "$HOME"
  hostname machine
  replace_file /etc/hosts $'127.0.0.1 localhost\n10.88.0.1 machine'
  ip link set lo up
  ip link add bridge0 address 02:00:00:00:00:01 up type bridge
  ip address add 10.88.0.1/24 dev bridge0
}

# replace_file PATH TEXT: only this mount namespace sees the text.
replace_file() {
  echo "$2" >"/run/${1##*/}"
  mount --bind "/run/${1##*/}" "$1"
}

start() { "$@" >"$out/$1.txt" 2>&1 & }

eventually() {
  local deadline=$((SECONDS + 300))
  until "$@" >"$out/awaited.txt" 2>&1; do
    ((SECONDS < deadline)) || fail "timed out waiting for: $*"
    sleep 1
  done
}

# begin TITLE COMMAND...: starts a sweep.
begin() {
  echo "== $1"
  log=$out/${1// /-}.txt
  timeout 900 "${@:2}" >"$log" 2>&1 &
  sweep=$!
}

# expect CODE WORDS: waits for that sweep.
expect() {
  local code=0
  wait "$sweep" || code=$?
  if [ "$code" -eq "$1" ] && grep --quiet "$2" "$log"; then return; fi
  cat "$log"
  fail "expected exit code $1 and \"$2\", found $code"
}

sweep_name() { grep --only-matching --max-count 1 'zipnet-sweep-.*' "$log"; }

# Everything that is reported about each run, including the hash of its events, except the time that it took.
runs() { jq --compact-output 'select(.kind == "run") | del(.cpu_s, .wall_s)' "$@" | sort; }

expect_results_of_one_machine() {
  expect 0 "4 of 4 shards"
  if [ ! -e "$out/one-machine.jsonl" ]; then
    zipnet-sim run --builtin cold-start --seeds 8 --format json 2>"$out/one-machine.txt" | runs >"$out/one-machine.jsonl"
  fi
  runs "$(results_folder)"/shard-{1..4}.jsonl >"$out/four-shards.jsonl"
  [ "$(wc -l <"$out/four-shards.jsonl")" -eq 8 ] || fail "the shards did not report eight runs"
  cmp "$out"/{one-machine,four-shards}.jsonl || fail "the shards have other results than one machine"
}

# kill_shard I/N: waits for the simulator of that shard, and kills it. Only the test's processes are visible here.
kill_shard() {
  local process deadline=$((SECONDS + 300))
  until process=$(pgrep --oldest --full "^[^ ]*zipnet-sim run .*--shard $1"); do
    ((SECONDS < deadline)) || fail "shard $1 did not start"
    sleep 0.1
  done
  kill -KILL "$process"
  eventually has_ended "$1"
}

has_ended() { ! pgrep --full "^[^ ]*zipnet-sim run .*--shard $1"; }

check_verdicts() {
  local commands
  commands=$(block docs/testing/ci.md "${engine^}")
  begin "four shards" bash -ec "$commands"
  expect_results_of_one_machine

  SHARDS=2 begin "a failing scenario" "sim/$engine.sh" --builtin cold-start --seeds 2 --defect chain-records
  expect 1 "violated: chain"
  ls "$(results_folder)"/{report.html,junit.xml,traces/*} >/dev/null

  begin "one file for all shards" "sim/$engine.sh" --builtin cold-start --junit all.xml
  expect 2 "leave out"

  SHARDS=1 begin "a wrong flag" "sim/$engine.sh" --builtin cold-start --sedes 2
  expect 3 "unexpected argument"
}

# shellcheck shell=bash
# Runs the stages of .ci/run in parallel. A stage NAME is the function `stage_NAME`, with underscores for hyphens.

# shellcheck source=.ci/tools.sh
. .ci/tools.sh

logs=out/ci
stages=()  # all stages, in the order of their declaration
plan=()    # the stages of this run, in the same order
skipped=() # the stages that this run leaves out, because they have passed before
declare -A level_of=() events_max=() queue_of=() needs_of=() about=() niceness=() state=() pid=() began=() took=()

# queue NAME NICENESS: the stages declared after this line run one at a time, in order. Queues run in parallel.
queue() {
  last_queue=$1
  niceness[$1]=$2
}

# stage LEVEL NAME NEEDS DESCRIPTION: the stage starts when the stages in NEEDS have passed.
stage() {
  stages+=("$2")
  level_of[$2]=$1
  queue_of[$2]=$last_queue
  needs_of[$2]=$3
  about[$2]=$4
}

# limit_events NAME MILLIONS: the stage fails if its sweeps simulate more events.
limit_events() { events_max[$1]=$(($2 * 1000000)); }

is_stage() { [[ -n $1 && -n ${about[$1]:-} ]]; }
is_planned() { [[ -n ${state[$1]:-} ]]; }

# stages_of LEVEL
stages_of() {
  local name
  for name in "${stages[@]}"; do
    if [ "${level_of[$name]}" = "$1" ]; then echo "$name"; fi
  done
}

# list_stages LEVEL
list_stages() {
  local name
  for name in $(stages_of "$1"); do printf '  %-16s%s\n' "$name" "${about[$name]}"; done
}

# Plans the given stages and those that they need.
plan_stages() {
  local name
  mark_waiting "$@"
  for name in "${stages[@]}"; do
    if is_planned "$name"; then plan+=("$name"); fi
  done
}

# The same for those of the stages that have not passed. A build that one of them needs runs again.
plan_remaining_stages() {
  local name remaining=()
  for name in "$@"; do
    # The earlier run may not have been strict.
    if [ ! -e "$logs/$name.passed" ] || ! check_log "$name" >/dev/null; then remaining+=("$name"); fi
  done
  plan_stages "${remaining[@]}"
  for name in "$@"; do
    if ! is_planned "$name"; then skipped+=("$name"); fi
  done
}

mark_waiting() {
  local name need
  for name in "$@"; do
    state[$name]=waiting
    for need in ${needs_of[$name]}; do mark_waiting "$need"; done
  done
}

# Runs the plan. The first failure ends the script with that stage's exit code.
run_stages() {
  local name
  mkdir -p "$logs"
  for name in "${plan[@]}"; do rm -f "$logs/$name".{txt,times,passed}; done
  sources=$(digest_of_sources)
  trap 'conclude $?' EXIT
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 141' PIPE
  trap 'exit 143' TERM
  while [[ ${state[*]} =~ waiting|running ]]; do
    for name in "${plan[@]}"; do
      if [ "${state[$name]}" = running ] && ! kill -0 "${pid[$name]}" 2>/dev/null; then finish "$name"; fi
      if is_ready "$name"; then start "$name"; fi
    done
    sleep 0.5
  done
}

# Identifies the content of the checkout, committed or not. Outside a repository, it differs each time.
digest_of_sources() {
  { git ls-files -z --cached --others --exclude-standard || date +%s%N; } 2>/dev/null | sort --zero-terminated |
    { xargs -0 sha256sum 2>&1 || true; } | sha256sum
}

is_ready() {
  local other
  [ "${state[$1]}" = waiting ] || return 1
  for other in ${needs_of[$1]}; do
    [ "${state[$other]}" = passed ] || return 1
  done
  for other in "${plan[@]}"; do
    if [ "$other" = "$1" ]; then return 0; fi
    if [[ ${queue_of[$other]} == "${queue_of[$1]}" && ${state[$other]} != passed ]]; then return 1; fi
  done
}

# A stage that is the whole plan prints as it runs. Otherwise, each log is printed when its stage ends.
is_streamed() { [ "${#plan[@]}" -eq 1 ]; }

start() {
  local name=$1 log=$logs/$1.txt
  echo "-- $(clock "$SECONDS") $name started"
  # With job control, the stage gets a process group that can be stopped as a whole. `setsid` would also give it a
  # scheduling group, and niceness has no effect between those.
  set -m
  (
    renice "$(($(nice) + niceness[${queue_of[$name]}]))" -p "$BASHPID" >/dev/null
    trap 'times >"$logs/$name.times"' EXIT
    if is_streamed; then "stage_${name//-/_}" 2>&1 | tee "$log"; else "stage_${name//-/_}" >"$log" 2>&1; fi
  ) </dev/null &
  pid[$name]=$! began[$name]=$SECONDS state[$name]=running
  set +m
}

finish() {
  local name=$1 code=0 remark=
  wait "${pid[$name]}" || code=$?
  took[$name]=$((SECONDS - began[$name]))
  if [ "$code" -eq 0 ]; then remark=$(check_log "$name") || code=1; fi
  if [ "$code" -eq 0 ]; then state[$name]=passed; else state[$name]=FAILED; fi
  printf '\n== %s %s in %s\n' "$name" "${state[$name]}" "$(clock "${took[$name]}")"
  if ! is_streamed; then cat "$logs/$name.txt"; fi
  if [ -n "$remark" ]; then echo "$remark" | tee --append "$logs/$name.txt"; fi
  if [ "$code" -ne 0 ]; then exit "$code"; fi
  echo "$sources" >"$logs/$name.passed"
}

# Fails if the stage has left out a check that it may not, or has exceeded its events.
check_log() {
  local log=$logs/$1.txt limit=${events_max[$1]:-} events
  # No privilege gives a processor the instructions of a pad kernel.
  if has_left_out <(grep --invert-match "pad kernel ${MAY_LACK_KERNEL:-none}:" "$log") && ! may_leave_out "$1"; then
    echo "error: a check was left out, and MAY_LEAVE_OUT does not name \`$1\`"
    return 1
  fi
  if [ -z "$limit" ]; then return 0; fi
  events=$(awk '/^ +[0-9]+ events in all$/ { sum += $1 } END { printf "%d", sum }' "$log")
  echo "the sweeps of this stage had $events events, of at most $limit"
  if ((events == 0)); then
    echo "error: no sweep has reported its events"
    return 1
  elif ((events > limit)); then
    echo "error: too many events; shorten a scenario, or a sweep in .ci/suites.sh"
    return 1
  fi
}

conclude() {
  local code=$1 name when
  # The output may be closed, and a second signal must not leave stages behind.
  set +e
  trap '' HUP INT TERM PIPE
  stop_stages
  # After a signal, such as that of a time limit, this shows where a stage hung.
  for name in "${plan[@]}"; do
    if ((code > 128)) && [ "${state[$name]}" = stopped ] && ! is_streamed; then
      printf '\n== %s was stopped; its log ends with\n' "$name"
      tail --lines 30 "$logs/$name.txt"
    fi
  done
  printf '\n%-16s%7s%7s%7s  %s\n' stage start time CPU result
  for name in "${plan[@]}"; do
    if [ "${state[$name]}" = waiting ]; then
      printf '%-16s%21s  not run\n' "$name" ''
    else
      printf '%-16s%7s%7s%7s  %s\n' "$name" "$(clock "${began[$name]}")" "$(clock "${took[$name]}")" \
        "$(cpu_time "$name")" "${state[$name]}$(in_part "$name")"
    fi
  done
  for name in "${skipped[@]}"; do
    if [ "$(<"$logs/$name.passed")" = "$sources" ]; then when=earlier; else when="before the files changed"; fi
    printf '%-16s%21s  passed%s %s\n' "$name" '' "$(in_part "$name")" "$when"
  done
  printf '%-16s%14s%7s\n\n' total "$(clock "$SECONDS")" "$(cpu_time "${plan[@]}")"
  if [ "$code" -eq 0 ]; then count_runs; else echo "error: not all stages passed; their logs are in $logs" >&2; fi
  exit "$code"
}

in_part() { if [ -e "$logs/$1.passed" ] && has_left_out "$logs/$1.txt"; then echo " in part"; fi; }

# SIGTERM lets the simulator and `zipnet local` stop their nodes, which have process groups of their own.
stop_stages() {
  local name groups=() group deadline
  for name in "${plan[@]}"; do
    if [[ ${state[$name]} != running && ${state[$name]} != FAILED ]]; then continue; fi
    if [ "${state[$name]}" = running ]; then state[$name]=stopped took[$name]=$((SECONDS - began[$name])); fi
    if [ "$name" != debian ]; then groups+=("-${pid[$name]}"); fi
  done
  for group in "${groups[@]}"; do kill -TERM -- "$group" 2>/dev/null; done
  deadline=$((SECONDS + 30))
  for group in "${groups[@]}"; do
    while kill -0 -- "$group" && ((SECONDS < deadline)); do sleep 0.2; done
    kill -KILL -- "$group"
  done 2>/dev/null
  # An interrupted dpkg would leave the machine in need of repair.
  if [ "${state[debian]:-}" = stopped ]; then
    echo "waiting for apt to finish"
    wait "${pid[debian]}"
  fi
}

# The CPU time of the given stages and their child processes. `times` prints values such as 1m2.345s.
cpu_time() {
  local name
  clock "$(for name in "$@"; do cat "$logs/$name.times" 2>/dev/null; done |
    awk -F '[ms]' '{ sum += 60 * ($1 + $3) + $2 + $4 } END { printf "%d", sum }')"
}

# Adds up the last lines of all sweeps and procedure checks.
count_runs() {
  local name
  for name in "${plan[@]}"; do cat "$logs/$name.txt"; done |
    awk '/^[0-9]+ passed, [0-9]+ failed$/ { passed += $1; failed += $3 }
      END { print (passed + failed ? passed " passed, " failed " failed" : "all stages passed") }'
}

clock() { printf '%d:%02d' "$(($1 / 60))" "$(($1 % 60))"; }

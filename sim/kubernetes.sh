#!/usr/bin/env bash
# Runs a sweep on Kubernetes, and exits with its verdict; see docs/testing/ci.md.
set -euo pipefail

manifest=${MANIFEST:-$(dirname "$0")/kubernetes.yaml}
start_seconds=${START_SECONDS:-600}
# The Jobs, the config map and the folder on the volume have this name, so no other sweep can decide the verdict.
sweep=zipnet-sweep-$(date -u +%Y%m%d-%H%M%S)-$(od -An -N4 -tx4 /dev/urandom | tr -d ' ')

main() {
  check_arguments "$@"
  objects=$(kubectl create --dry-run=client --output json --filename "$manifest" | customize "$*") ||
    fail 69 "failed to prepare $manifest, which takes kubectl, jq and a reachable cluster"
  trap 'kubectl delete jobs,configmaps --selector "zipnet-sweep=$sweep" --wait=false >/dev/null || true' EXIT
  trap 'fail 3 "the sweep was interrupted"' HUP INT TERM
  echo "results: $sweep"

  submit ".metadata.name != \"$sweep-merge\""
  wait_for shards
  submit ".metadata.name == \"$sweep-merge\""
  wait_for merge

  local pods code
  pods=$(get pods --selector "job-name=$sweep-merge" --output json)
  code=$(verdict <<<"$pods") || true
  if [ "$code" != 0 ]; then print_logs shards --tail 10 --prefix >&2; fi
  print_logs merge --tail -1
  [ -n "$code" ] || fail 3 "the merge ended without a verdict"
  exit "$code"
}

fail() {
  echo "error: $2" >&2
  exit "$1"
}

check_arguments() {
  local word
  if [[ " $* " =~ \ (-h|--help)\  ]]; then
    echo "Usage: [IMAGE=NAME] [SHARDS=N] [WAIT_SECONDS=N] [START_SECONDS=N] [MANIFEST=FILE] $0 [ARGUMENT...]"
    echo "Runs \`zipnet-sim run ARGUMENT...\` in kubectl's current namespace, and exits with the verdict."
    exit 0
  fi
  for word in SHARDS WAIT_SECONDS START_SECONDS; do
    [[ ${!word:-1} =~ ^[1-9][0-9]*$ ]] || fail 2 "expected a positive number in $word, found \`${!word}\`"
  done
  for word in "$@"; do
    [[ $word != *[[:space:]]* ]] || fail 2 "the pods would split \`$word\` at its spaces"
    [[ ! $word =~ ^--(shard|format|traces|junit|report|results|statement|save-baseline)(=|$) ]] ||
      fail 2 "leave out \`$word\`: this script chooses the shards and their output"
  done
  grep -q SWEEP "$manifest" || fail 2 "$manifest must use the variable SWEEP, as sim/kubernetes.yaml does"
}

# The merge is submitted after the shards have ended, so the time limit moves from it to their Job.
customize() {
  jq --slurp --arg sweep "$sweep" --arg arguments " $1" '
    def setting($name): env[$name] | select(. != "");
    (.[] | select(.kind == "ConfigMap" and .metadata.name == "zipnet-sweep").data) as $defaults
    | (setting("SHARDS") // $defaults.SHARDS) as $shards
    | .[]
    | (select(.metadata.name == "zipnet-sweep-shards").spec) += {
        completions: ($shards | tonumber),
        parallelism: ($shards | tonumber),
        activeDeadlineSeconds: (setting("WAIT_SECONDS") // $defaults.WAIT_SECONDS | tonumber)
      }
    | (select(.kind == "Job").spec.template.spec.containers[0]) |=
        (.image = (setting("IMAGE") // .image) | .envFrom[0].configMapRef.name = $sweep)
    | (select(.kind == "Job" or .data == $defaults).metadata) |=
        (.labels["zipnet-sweep"] = $sweep | .name |= sub("zipnet-sweep"; $sweep))
    | (select(.metadata.name == $sweep).data) += {
        ARGUMENTS: (if $arguments == " " then $defaults.ARGUMENTS else $arguments end),
        SHARDS: $shards,
        SWEEP: $sweep,
        WAIT_SECONDS: "0"
      }'
}

submit() { jq "select($1)" <<<"$objects" | kubectl apply --filename - || fail 69 "failed to submit the sweep"; }

# `kubectl get`, with retries while the API server is unavailable.
get() {
  local output deadline=$((SECONDS + start_seconds))
  until output=$(kubectl get "$@"); do
    ((SECONDS < deadline)) || fail 69 "the API server has not answered for $start_seconds seconds"
    sleep 3
  done
  echo "$output"
}

# A Job never ends if its pods are refused or cannot start, so this limits the time without a running pod.
wait_for() {
  local status progress previous='' active_at=$SECONDS
  while true; do
    status=$(get job "$sweep-$1" --ignore-not-found --output 'jsonpath={.status}')
    [ -n "$status" ] || fail 3 "the Job $sweep-$1 was deleted"
    progress=$(jq --raw-output '"\(.ready // 0) running, \(.succeeded // 0) finished, \(.failed // 0) failed"' <<<"$status")
    if [ "$progress" != "$previous" ]; then echo "$1: $progress"; fi
    if [[ $progress != "$previous" || $progress != "0 running"* ]]; then active_at=$SECONDS; fi
    previous=$progress
    print_warnings
    if jq --exit-status 'any(.conditions[]?; .status == "True" and (.type | IN("Complete", "Failed")))' \
      <<<"$status" >/dev/null; then return; fi
    ((SECONDS - active_at < start_seconds)) || fail 69 "no pod of $sweep-$1 has run for $start_seconds seconds"
    sleep 3
  done
}

# Prints the first warning of each kind.
print_warnings() {
  local object reason message
  while read -r object reason message; do
    if [[ $object != "$sweep"* || ${warned:-} == *" $reason "* ]]; then continue; fi
    warned+=" $reason "
    echo "warning: $reason: $message" >&2
  done < <(kubectl get events --field-selector type=Warning --no-headers \
    --output custom-columns=:.involvedObject.name,:.reason,:.message)
}

# The exit code of the last merge pod, unless it was killed. Earlier pods were evicted.
verdict() {
  jq --exit-status '
    .items | max_by(.metadata.creationTimestamp).status.containerStatuses[]?
    | select(.name == "merge").state.terminated.exitCode | select(. <= 125)' | grep -x '[0-9]*'
}

print_logs() { kubectl logs --selector "job-name=$sweep-$1" "${@:2}" || true; }

main "$@"

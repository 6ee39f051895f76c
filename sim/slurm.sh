#!/usr/bin/env bash
# Runs a sweep as a Slurm job array with a dependent merge, and exits with its verdict; see docs/testing/ci.md.
set -euo pipefail

fail() {
  echo "error: $2" >&2
  exit "$1"
}

if [[ " ${*:---help} " =~ \ (-h|--help)\  ]]; then
  echo "Usage: [SHARDS=N] [CPUS=N] [RESULTS=FOLDER] $0 ARGUMENT..."
  echo "Runs \`zipnet-sim run ARGUMENT...\` on Slurm, and exits with the verdict."
  exit $(($# ? 0 : 2))
fi
for name in SHARDS CPUS; do
  [[ ${!name:-1} =~ ^[1-9][0-9]*$ ]] || fail 2 "expected a positive number in $name, found \`${!name}\`"
done
for word in "$@"; do
  [[ ! $word =~ ^--(shard|format|traces|junit|report|results|statement|save-baseline|jobs)(=|$) ]] ||
    fail 2 "leave out \`$word\`: this script chooses the shards, their CPUs and their output"
done
shards=${SHARDS:-4} results=${RESULTS:-out}
[[ $results != *[%\\]* ]] || fail 2 "Slurm would replace the \`%\` or \`\\\` in RESULTS"
simulator=$(type -P zipnet-sim) || fail 69 "zipnet-sim is not on the PATH"

# Each sweep has its own folder, so no other sweep can decide the verdict.
folder=$(mkdir -p "$results" && mktemp -d "$results/zipnet-sweep-$(date -u +%Y%m%d-%H%M%S)-XXXXXX") ||
  fail 69 "failed to create a folder in $results"
sweep=${folder##*/}
echo "results: $folder"
trap 'scancel --name "$sweep" || true' EXIT
trap 'fail 3 "the sweep was interrupted"' HUP INT TERM

cat >"$folder/shard.sh" <<'END'
#!/bin/sh
simulator=$1 folder=$2 shards=$3 shard=$SLURM_ARRAY_TASK_ID
shift 3
"$simulator" run "$@" --shard "$shard/$shards" --jobs "$SLURM_CPUS_PER_TASK" --format json \
  --traces "$folder/traces" >"$folder/shard-$shard.part"
code=$?
# A shard that was killed counts as missing. The merge evaluates every other outcome.
if [ "$code" -gt 125 ]; then exit "$code"; fi
mv "$folder/shard-$shard.part" "$folder/shard-$shard.jsonl"
END
cat >"$folder/merge.sh" <<'END'
#!/bin/sh
simulator=$1 folder=$2
set -- "$folder"/shard-*.jsonl
if [ ! -e "$1" ]; then echo "error: no shard has finished" && exit 3; fi
"$simulator" merge "$@" --traces "$folder/traces" --junit "$folder/junit.xml" --report "$folder/report.html"
code=$?
if [ "$code" -le 125 ]; then echo "$code" >"$folder/verdict"; fi
exit "$code"
END

array=$(sbatch --parsable --job-name "$sweep" --array "1-$shards" --cpus-per-task "${CPUS:-1}" \
  --output "$folder/shard-%a.log" "$folder/shard.sh" "$simulator" "$folder" "$shards" "$@") ||
  fail 69 "failed to submit the shards"
echo "waiting for the jobs of \`squeue --name $sweep\`"
sbatch --quiet --wait --job-name "$sweep" --dependency "afterany:${array%;*}" \
  --output "$folder/merge.log" "$folder/merge.sh" "$simulator" "$folder" &
# The exit code of sbatch does not tell a verdict from a cancelled job.
wait "$!" || true

code=$(cat "$folder/verdict" 2>/dev/null) || true
if [ "$code" != 0 ]; then tail "$folder"/shard-*.log >&2 2>/dev/null || true; fi
cat "$folder/merge.log" 2>/dev/null || true
[ -n "$code" ] || fail 3 "the merge ended without a verdict"
exit "$code"

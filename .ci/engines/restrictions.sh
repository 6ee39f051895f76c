# shellcheck shell=sh
# Runs inside a node's container, and asks the kernel for its restrictions, because an engine may ignore a setting.
set -e

describe() {
  cut -d - -f 1 /proc/1/comm
  awk '/^Uid/ { print "user", $2 } /^CapBnd/ { print "capabilities", $2 }' /proc/1/status
  awk '$2 == "/" { print "root", substr($4, 1, 2) }' /proc/1/mounts
  awk '/core file/ { print "core", $6 }' /proc/1/limits
  echo swap
  cd /sys/fs/cgroup
  if cat memory.swap.max 2>/dev/null; then return; fi
  # With cgroup v1, the two limits are also equal if neither is set.
  limit=$(cat memory/memory.limit_in_bytes)
  if [ "$limit" -gt $((1 << 40)) ]; then echo max; else echo $(($(cat memory/memory.memsw.limit_in_bytes) - limit)); fi
}

expected="zipnet user 65532 capabilities 0000000000000000 root ro core 0 swap 0"
found=$(describe | xargs)
if [ "$found" = "$expected" ]; then echo restricted; else echo "\"$found\" instead of \"$expected\""; fi

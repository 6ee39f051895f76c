# shellcheck shell=bash
# The tools and helpers that several checks share. Source it in the repository's root.

python_tools=target/tools/python-lint
# Set by `--strict`. It is an argument, because sudo or a container can drop a variable without notice.
is_strict=false

# need_packages PACKAGE...: installs those Debian packages, unless all are installed. It starts no service.
need_packages() (
  local as_root=() daemons=() daemon policy=/usr/sbin/policy-rc.d
  if dpkg --status "$@" >/dev/null 2>&1; then return; fi
  if [ "$(id -u)" -ne 0 ]; then as_root=(sudo); fi

  # Debian starts the service of a new package, unless this program forbids it. Tor's would join the public network.
  if [ ! -e "$policy" ]; then
    trap '"${as_root[@]}" rm -f "$policy"' EXIT
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
    "${as_root[@]}" chmod 755 "$policy"
  fi
  for daemon in squid tor; do
    if [[ " $* " == *" $daemon "* ]] && ! dpkg --status "$daemon" >/dev/null 2>&1; then daemons+=("$daemon"); fi
  done

  "${as_root[@]}" apt-get -qq update
  "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq install --yes --no-install-recommends --no-upgrade "$@"

  # They would start at the next boot, and the machine's own policy may have let them start already.
  for daemon in "${daemons[@]}"; do
    "${as_root[@]}" update-rc.d "$daemon" disable
    "${as_root[@]}" invoke-rc.d --quiet "$daemon" stop
  done
)

# may_leave_out NAME: whether that stage or part passes although it has left a check out.
may_leave_out() { ! "$is_strict" || [[ " ${MAY_LEAVE_OUT:-} " == *" $1 "* ]]; }

# has_left_out LOG
has_left_out() { grep --quiet '^left out: ' "$1"; }

# check_page PROGRAM: `zipnet local --page` serves its page and a confirmed message. Call it outside the checkout.
check_page() (
  local address='' deadline=$((SECONDS + 300))
  "$1" local --page --period 500ms >page.txt 2>&1 &
  trap 'kill "$!" && wait' EXIT
  until [[ $address && $(curl --silent --noproxy '*' --header "Authorization: Bearer ${address#*#}" \
    "${address%#*}api/state/0") == *'hello number 1'* ]]; do
    if ! kill -0 "$!" || ((SECONDS > deadline)); then cat page.txt && return 1; fi
    sleep 0.2
    address=$(sed -n 's|^  http://|http://|p' page.txt)
  done
  for file in '' page.css page.js; do curl --silent --show-error --fail --noproxy '*' "${address%#*}$file"; done >/dev/null
)

# lint_python FOLDER...: runs ruff and mypy. The lock is for stages that run in parallel.
lint_python() {
  mkdir -p target/tools
  (
    flock 9
    if ! cmp --silent .ci/requirements.txt "$python_tools/requirements.txt"; then
      python3 -m venv --clear "$python_tools"
      "$python_tools/bin/pip" install --quiet --disable-pip-version-check --requirement .ci/requirements.txt
      cp .ci/requirements.txt "$python_tools"
    fi
    "$python_tools/bin/ruff" check --quiet --no-cache --config .ci/ruff.toml "$@"
    "$python_tools/bin/ruff" format --quiet --no-cache --config .ci/ruff.toml --diff "$@"
    "$python_tools/bin/mypy" --strict --no-error-summary --cache-dir "$python_tools/mypy" --exclude cluster/tests.py "$@"
  ) 9>"$python_tools.lock"
}

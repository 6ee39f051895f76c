#!/bin/sh
# Installs or updates this node as a systemd service. Run it as root. ZIPNET is the path of another zipnet to do it with.
zipnet=${ZIPNET:-zipnet}
if ! "$zipnet" deployment install --help >/dev/null 2>&1; then
  echo "error: zipnet is missing, or too old for this folder; nothing was changed." >&2
  echo "Upgrade it, or set ZIPNET to the path of a current one." >&2
  exit 1
fi
exec "$zipnet" deployment install --kind @KIND@ "$(dirname "$0")" "$@"
# Earlier releases overwrite a script without the words MAX_ABSENT and .installed.

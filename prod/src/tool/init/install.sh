#!/bin/sh
# Installs this node for the systemd unit zipnet-@ROLE@@NAME. Run it as root.
# Usage: install [NAME]. Each node on a machine needs its own NAME.
set -eu
cd "$(dirname "$0")"
role=@ROLE@
name=${1:-@INSTANCE@}
case $name in *[!A-Za-z0-9._-]* | .*)
  echo "error: NAME may contain only letters, digits, '.', '_' and '-'" >&2
  exit 2
esac
root=${DESTDIR:-}
conf=$root/etc/zipnet/$name
# The service cannot read /etc/zipnet, which holds secrets.
public=/etc/zipnet-public/$name
for path in "$conf.env" "$conf.secret" "$conf.committee-secret" "$root$public"; do
  if [ -e "$path" ]; then
    echo "error: $path exists: pass another NAME" >&2
    exit 1
  fi
done

umask 022
mkdir -p "$root$public"
install -d -m 700 "$root/etc/zipnet"
for file in secret committee-secret; do
  if [ -e $file ]; then install -m 600 $file "$conf.$file"; fi
done
for file in descriptor.json allowed-clients; do
  if [ -e $file ]; then install -m 644 $file "$root$public"; fi
done
# The unit provides the secrets and the state folder.
sed -e '/^ZIPNET_[A-Z_]*SECRET_FILE=/d' -e '/^ZIPNET_STATE_DIR=/d' \
  -e "s|=\./|=$public/|" node.env >"$conf.env"
if [ "$role" = client ]; then
  dropins=$root/etc/systemd/system/zipnet-client@$name.service.d
  mkdir -p "$dropins"
  printf '[Service]\nLoadCredential=zipnet-secret:/etc/zipnet/%%i.secret\n' >"$dropins/secret.conf"
fi
echo "installed; start it with:"
echo "  systemctl daemon-reload"
echo "  systemctl enable --now zipnet-$role@$name"

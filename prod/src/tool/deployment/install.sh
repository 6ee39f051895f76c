#!/bin/sh
# Installs or updates this node for the systemd unit zipnet-@ROLE@@NAME. Run it as root.
set -eu
cd "$(dirname "$0")"
role=@ROLE@
fail() {
  echo "error: $*" >&2
  exit 1
}
usage() {
  cat <<END
Usage: install [--force] [NAME]

Installs this node as the service zipnet-$role@NAME. NAME is the instance's
name by default; each further node on a machine needs its own.

If this node is installed already, this updates its lists and descriptor, and
the settings that have changed in node.env since. It needs no secrets then,
and keeps the other settings of this machine. It refuses an outdated copy of
the folder, a lower floor or a dropped protection, unless you pass --force.
END
}
force=
if [ "${1:-}" = --force ]; then force=yes && shift; fi
case $#:${1:-} in
  1:-h | 1:--help) usage && exit ;;
  0: | 1:[A-Za-z0-9_]*) ;;
  *) usage >&2 && exit 2 ;;
esac
case ${1:-} in *[!A-Za-z0-9._-]*)
  echo "error: NAME may contain only letters, digits, '.', '_' and '-'" >&2
  exit 2
esac
[ ! -e REMOVED ] || fail "this node was removed from the deployment"

# The settings as one NAME=value per line, however the file was saved.
lines=$(tr '\r' '\n' <node.env | LC_ALL=C sed -E -e '1s/^\xef\xbb\xbf//' -e ':a' -e '/^[^#]*\\$/{N;s/\\\n//;ba' -e '}' \
  -e 's/^\s+|\s+$//g; /^$/d; s/^(\w+)\s*=\s*/\1=/' -e "s/^(\w+)=([\"'])([^\"'\\\\ ]*)\2\$/\1=\3/")
value() { printf '%s\n' "$lines" | sed -n "s/^$1=//p" | tail -n 1; }
[ -n "$(value ZIPNET_INSTANCE)$(value ZIPNET_DESCRIPTOR)" ] || fail "node.env names no instance: save it as UTF-8"
if printf '%s\n' "$lines" | grep -aEqv '^([#;]|\w+=)'; then fail "node.env has a line that is not NAME=value"; fi

root=${DESTDIR:-}
suffix=.env
if [ "$role" = archive ]; then suffix=.archive.env; fi
# A node is recognized by its secret or, without that, by the id or URL in its heading.
secret=$(value ZIPNET_SECRET_FILE)
heading=$(printf '%s\n' "$lines" | grep -aE -m 1 '^# ([0-9a-f]{64}|http.*)$' || true)
installed=
for file in "$root"/etc/zipnet/*"$suffix"; do
  if [ -e "$secret" ]; then
    [ -e "${file%"$suffix"}.secret" ] || continue
    [ "$(tr -d '\r\n' <"$secret")" = "$(tr -d '\r\n' <"${file%"$suffix"}.secret")" ] || continue
  else
    [ -n "$heading" ] || continue
    grep -qsxF "$heading" "$file" || continue
  fi
  installed=$(basename "$file" "$suffix")
done
name=${1:-${installed:-@INSTANCE@}}
conf=$root/etc/zipnet/$name
settings=$conf$suffix
# The service cannot read /etc/zipnet, which holds secrets.
public=/etc/zipnet-public/$name${suffix%.env}
if [ -n "$installed" ]; then
  [ "$name" = "$installed" ] || fail "this node is installed as $installed, and must not run twice"
else
  for path in "$settings" "$root$public"; do
    [ ! -e "$path" ] || fail "$path belongs to another node: pass another NAME"
  done
  for variable in SECRET COMMITTEE_SECRET; do
    file=$(value "ZIPNET_${variable}_FILE")
    [ -z "$file" ] || [ -e "$file" ] || fail "$file is missing"
  done
  for kind in secret committee-secret; do
    [ -z "$secret" ] || [ ! -e "$conf.$kind" ] || fail "$conf.$kind belongs to another node: pass another NAME"
  done
fi

revision() { if [ -e "$1" ]; then tr -cd 0-9 <"$1"; else echo 0; fi; }
stored() { sed -n "s/^$1=//p" "$2" | tail -n 1; }
# absent VALUE: how many of the listed clients may be absent with this ZIPNET_MAX_ABSENT.
absent() {
  case $1 in
    *%) awk -v RS='[\r\n]' -v share="${1%?}" '/^[^#]*[0-9a-fA-F]/ { n++ } END { print int(n * share / 100) }' \
      "$(value ZIPNET_ALLOWED_CLIENTS)" ;;
    *) echo "$1" ;;
  esac
}
if [ -n "$installed" ] && [ -z "$force" ]; then
  advice="nothing was changed; --force installs it anyway"
  [ "$(revision revision)" -ge "$(revision "$root$public/revision")" ] ||
    fail "this folder is older than the one that was installed: $advice"
  for variable in MIN_PARTICIPANTS MIN_SERVERS ALLOWED_SERVERS ALLOWED_CLIENTS AGGREGATOR DESCRIPTOR ATTESTATION MANIFEST \
    GATED_CLIENTS REQUIRE_COUNTERSIGNATURES MAX_ABSENT SEND_DELAY; do
    variable=ZIPNET_$variable
    current=$(stored $variable "$settings") wanted=$(value $variable)
    # A setting that has not changed in node.env is not applied.
    [ -e "$settings.installed" ] || break
    [ "$wanted" != "$(stored $variable "$settings.installed")" ] || continue
    case $variable:$current:$wanted in
      *::*) ;;
      *: | *:true:false) fail "this drops $variable: $advice" ;;
      ZIPNET_MIN_* | ZIPNET_SEND_DELAY:*)
        [ "$wanted" -ge "$current" ] || fail "this lowers $variable from $current to $wanted: $advice" ;;
      ZIPNET_MAX_ABSENT:*)
        [ "$(absent "$wanted")" -le "$(absent "$current")" ] || fail "this raises $variable from $current to $wanted: $advice" ;;
    esac
  done
fi

umask 022
mkdir -p "$root$public"
revision revision >"$root$public/revision"
[ -d "$root/etc/zipnet" ] || install -d -m 700 "$root/etc/zipnet"
restart=
# put NAME: installs standard input as a public file. A node never sees half of a list, because the file is renamed.
put() {
  mkdir -p "$(dirname "$root$public/$1")"
  cat >"$root$public/$1.new"
  if [ -n "$installed" ] && ! cmp -s "$root$public/$1.new" "$root$public/$1"; then echo "updated $1"; fi
  mv "$root$public/$1.new" "$root$public/$1"
}
for variable in DESCRIPTOR ALLOWED_CLIENTS ALLOWED_SERVERS MANIFEST COLLATERAL; do
  path=$(value "ZIPNET_$variable")
  case $path in ./*) ;; *) continue ;; esac
  [ -e "$path" ] || fail "$path is missing"
  if [ $variable = DESCRIPTOR ] && ! cmp -s "$path" "$root$public/$path"; then restart=yes; fi
  # The machine keeps these current by itself, so the folder's copies may be older.
  case $variable in MANIFEST | COLLATERAL) [ ! -e "$root$public/$path" ] || continue ;; esac
  find "$path" -type f | while read -r file; do put "${file#./}" <"$file"; done
done
# systemd reads the settings only at a start, so the server list becomes a file that the node reloads.
case $(value ZIPNET_ALLOWED_SERVERS) in '' | */*) ;; *)
  value ZIPNET_ALLOWED_SERVERS | tr -d "\"'" | tr , '\n' | put allowed-servers
  lines=$(printf '%s\n' "$lines" | sed 's|^\(ZIPNET_ALLOWED_SERVERS=\).*|\1./allowed-servers|')
esac
# The unit provides the secrets and the state folder.
new=$(printf '%s\n' "$lines" | sed -e '/^ZIPNET_[A-Z_]*SECRET_FILE=/d' -e '/^ZIPNET_STATE_DIR=/d' -e "s|=\./|=$public/|")

umask 077
if [ -z "$installed" ]; then
  [ -z "$secret" ] || install -m 600 "$secret" "$conf.secret"
  file=$(value ZIPNET_COMMITTEE_SECRET_FILE)
  [ -z "$file" ] || install -m 600 "$file" "$conf.committee-secret"
  printf '%s\n' "$new" | tee "$settings.installed" >"$settings"
  if [ "$role" = client ] && [ -n "$secret" ]; then
    dropins=$root/etc/systemd/system/zipnet-client@$name.service.d
    umask 022
    mkdir -p "$dropins"
    printf '[Service]\nLoadCredential=zipnet-secret:/etc/zipnet/%%i.secret\n' >"$dropins/secret.conf"
  fi
  echo "installed; start it with:"
  if [ "$role" = archive ]; then echo "  useradd --system zipnet-archive"; fi
  echo "  systemctl daemon-reload"
  echo "  systemctl enable --now zipnet-$role@$name"
  exit
fi

# Only the settings that have changed since the last installation are applied. Release 07d5a64b kept no record of that.
if [ -e "$settings.installed" ]; then
  changed=$(printf '%s\n' "$new" | sort - "$settings.installed" | uniq -u | sed -n 's/^\(\w*\)=.*/\1/p' | sort -u)
else
  changed=$(printf '%s\n' "$new" | sed -En 's/^(ZIPNET_(ALLOWED_SERVERS|AGGREGATOR|RELAYS|RELAY_OF|BOOTSTRAP|KEY_LIFETIME|MAX_ABSENT|SEND_DELAY))=.*/\1/p')
fi
for variable in $changed; do
  line=$(printf '%s\n' "$new" | grep -a "^$variable=" || true)
  [ "$line" != "$(grep -a "^$variable=" "$settings" || true)" ] || continue
  { awk 1 "$settings" | grep -av "^$variable=" && printf '%s\n' "$line" | sed '/^$/d'; } >"$settings.new"
  mv "$settings.new" "$settings"
  echo "updated $variable"
  [ "$variable" = ZIPNET_BOOTSTRAP ] || restart=yes
done
printf '%s\n' "$new" >"$settings.installed"
if [ -n "$restart" ]; then
  echo "this takes effect at the next start:"
  echo "  systemctl restart zipnet-$role@$name"
else
  echo "zipnet-$role@$name is up to date, and needs no restart"
fi

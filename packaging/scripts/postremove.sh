#!/bin/sh
# After the package was removed or purged. Trees, logs and the cluster secret are data: they stay.
set -e
case "$1" in
remove | abort-install) rm -f "$DPKG_ROOT/var/lib/misc/mars-installing" ;;
purge)
	deb-systemd-helper purge marsd.service mars-cron.timer >/dev/null || true
	[ ! -e "$DPKG_ROOT/etc/mars/secret" ] || echo "mars: /etc/mars/secret stays; other nodes may still need it" >&2
	;;
esac
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi

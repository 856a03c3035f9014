#!/bin/sh
# After an installation or upgrade of the package. An installation enables and starts the units, except those that the administrator has
# disabled or masked. An upgrade enables and starts nothing, and keeps the block devices: the running marsd executes the new program.
set -e
units="marsd.service mars-cron.timer"
installing=$DPKG_ROOT/var/lib/misc/mars-installing

case "$1" in
configure) # dpkg. Its helpers work without systemd, remember disabled units until a purge, and obey policy-rc.d.
	invoke=deb-systemd-invoke
	for unit in $units; do
		if [ -e "$installing" ] && deb-systemd-helper --quiet was-enabled "$unit"; then
			deb-systemd-helper enable "$unit" >/dev/null || true
		fi
		deb-systemd-helper update-state "$unit" >/dev/null || true
	done
	;;
[0-9]*) # rpm
	invoke=systemctl
	for unit in $units; do
		[ ! -e "$installing" ] || systemctl --quiet enable "$unit" || echo "mars: $unit is not enabled" >&2
	done
	;;
*) exit 0 ;;
esac

if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemd-tmpfiles --create mars.conf || true
	! command -v udevadm >/dev/null || udevadm control --reload || true
	! command -v modprobe >/dev/null || modprobe -q tcp_bbr || true
	if systemctl is-active --quiet marsd.service; then
		$invoke reload marsd.service || echo "mars: marsd still runs the previous program; see: journalctl -u marsd" >&2
	fi
	if [ -e "$installing" ]; then
		! command -v modprobe >/dev/null || modprobe -q nbd || true
		for unit in $units; do
			systemctl is-enabled --quiet "$unit" || continue
			$invoke start "$unit" || echo "mars: $unit does not start; see: journalctl -u $unit" >&2
		done
	fi
fi
rm -f "$installing"

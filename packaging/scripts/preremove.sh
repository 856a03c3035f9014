#!/bin/sh
# Before the package is removed; an upgrade leaves marsd running. With dpkg the units stay enabled or disabled until a purge.
set -e
units="mars-cron.timer marsd.service"
case "$1" in
remove) invoke=deb-systemd-invoke ;;
0) # rpm
	invoke=systemctl
	systemctl --quiet disable $units || true
	;;
*) exit 0 ;;
esac
if [ -z "$DPKG_ROOT" ] && [ -d /run/systemd/system ]; then
	$invoke stop $units || true
fi

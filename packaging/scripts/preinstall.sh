#!/bin/sh
# Before the package is unpacked. dpkg gives postinstall.sh the same arguments after an upgrade as after a removal and a new installation,
# so this script notes the difference.
set -e
case "$1" in
install | 1)
	mkdir -p "$DPKG_ROOT/var/lib/misc"
	: >"$DPKG_ROOT/var/lib/misc/mars-installing"
	;;
esac

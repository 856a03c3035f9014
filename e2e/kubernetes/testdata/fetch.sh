#!/bin/bash
# fetch.sh CACHE puts the programs of the lab there, unless they exist. Nothing is installed on the machine.
set -euo pipefail
cache=$1 here=$(dirname "$(realpath "$0")")
mkdir -p "$cache"
cd "$cache"

version=1.34.3
[ -x kubernetes-$version/bin/kubelet ] ||
	micromamba create -qy -p "$cache/kubernetes-$version" -c conda-forge kubernetes-{server,node,client}=$version etcd=3.4.16
ln -sfn kubernetes-$version kubernetes

if [ ! -d debian ]; then
	apt-get download -qq -o APT::Sandbox::User=root containerd runc containernetworking-plugins busybox-static
	for deb in *.deb; do dpkg -x "$deb" debian.new && rm "$deb"; done
	mv debian.new debian
fi

if ! cmp -s "$here/sidecars/go.mod" sidecars/go.mod; then # not optimized, which shortens a long build
	CGO_ENABLED=0 go -C "$here/sidecars" build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o "$cache/sidecars/" tool
	client=$(go -C "$here/sidecars" list -m -f '{{.Dir}}' github.com/kubernetes-csi/external-snapshotter/client/v8)
	install -D -m 644 -t sidecars/crd "$client"/config/crd/*.k8s.io_*.yaml
	cp "$here/sidecars/go.mod" sidecars/
fi

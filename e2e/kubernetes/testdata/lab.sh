#!/bin/bash
# A Kubernetes cluster in namespaces, without a route to the outside. CACHE is that of fetch.sh, and LAB has all state.
#
#   lab.sh cluster         the control plane; in new network, mount and PID namespaces
#   lab.sh node NAME N     a node at 10.99.0.N, inside of those; it keeps its /var/lib when it is started again
#   lab.sh kill NAME       switches a node off
#
# Two shields protect the machine. Without them a kubelet changes its kernel settings, and moves its processes to other
# cgroups.
set -euo pipefail
self=$(realpath "$0")
cd "$LAB"

await() { until "$@" >/dev/null 2>&1; do sleep 0.5; done; } # the test has the time limit

# image NAME DIRECTORY ENTRYPOINT makes an image of one layer.
image() {
	local dir; dir=$(mktemp -d -p .)
	tar -C "$2" -cf "$dir/layer.tar" .
	echo '{"architecture": "'"$(dpkg --print-architecture)"'", "os": "linux", "config": {"Env": ["PATH=/bin"], "Entrypoint": '"$3"'},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:'"$(sha256sum <"$dir/layer.tar" | cut -d' ' -f1)"'"]}}' >"$dir/config.json"
	echo '[{"Config": "config.json", "RepoTags": ["'"$1"'"], "Layers": ["layer.tar"]}]' >"$dir/manifest.json"
	tar --force-local -C "$dir" -cf "images/${1##*/}.tar" layer.tar config.json manifest.json
	rm -r "$dir" "$2"
}

# images makes one of busybox, and one for each sidecar, with the name that it has in the manifests.
images() {
	install -D "$CACHE/debian/bin/busybox" box/bin/busybox
	for applet in sh sleep cat sync df dd head; do ln -s busybox box/bin/$applet; done
	image localhost/box:1 box '["sleep", "1000000"]'
	for name in $(grep -rhoP 'image: \K\S+/csi-\S+' manifests); do
		install -D "$CACHE/sidecars/$(basename "${name%:*}")" sidecar/program
		image "$name" sidecar '["/program"]'
	done
}

control_plane() {
	local token; token=$(openssl rand -hex 16)
	echo "$token,admin,admin,system:masters" >tokens.csv
	openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=lab -days 2 -addext subjectAltName=IP:10.98.0.1 2>/dev/null
	openssl genrsa -out accounts.key 2048
	kubectl config set-cluster lab --server=https://10.98.0.1 --certificate-authority="$LAB/api.crt"
	kubectl config set-credentials admin --token="$token"
	kubectl config set-context lab --cluster=lab --user=admin
	kubectl config use-context lab
	mkdir etcd && mount -t tmpfs -o mode=700 etcd etcd
	etcd --data-dir etcd >log/etcd 2>&1 &
	# There is no kube-proxy, so the API server itself has the address of its service.
	kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=10.98.0.1 --secure-port=443 --advertise-address=10.98.0.1 \
		--tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv --authorization-mode=RBAC \
		--service-account-key-file=accounts.key --service-account-signing-key-file=accounts.key --service-account-issuer=https://10.98.0.1 \
		--service-cluster-ip-range=10.98.0.0/24 --allow-privileged --kubelet-preferred-address-types=InternalIP >log/api 2>&1 &
	await kubectl get --raw /readyz
	kubectl create -f "$CACHE/sidecars/crd"
	kube-controller-manager --kubeconfig="$KUBECONFIG" --secure-port=0 --leader-elect=false --root-ca-file=api.crt \
		--service-account-private-key-file=accounts.key --flex-volume-plugin-dir="$LAB/flex" >log/controller-manager 2>&1 &
	kube-scheduler --kubeconfig="$KUBECONFIG" --secure-port=0 --leader-elect=false >log/scheduler 2>&1 &
	"$CACHE/sidecars/snapshot-controller" --kubeconfig="$KUBECONFIG" >log/snapshot-controller 2>&1 &
	await kubectl get serviceaccount default
}

cluster() {
	[ $$ = 1 ]
	for m in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do mount -o remount,bind,ro "$m"; done # shield 1
	# Copies of the mounts of other tests would keep their devices in use.
	findmnt -rn -o TARGET | grep -E "^(${TMPDIR:-/tmp}|/var/tmp)/" | xargs -r umount -lq || true
	mount -t tmpfs run /run
	ip link set lo up
	ip link add lab address 02:00:00:00:00:01 up type bridge
	ip addr add 10.99.0.1/24 dev lab
	ip addr add 10.98.0.1/32 dev lo
	images
	control_plane
	touch ready
	wait
}

node() {
	if [ ! -e "/run/netns/$1" ]; then
		ip netns add "$1"
		ip link add "to$2" master lab up type veth peer name eth0 netns "$1"
		ip -n "$1" -batch - <<-END
			link set lo up
			link set eth0 up
			addr add 10.99.0.$2/24 dev eth0
			route add default via 10.99.0.1
		END
		ip route add "10.97.$2.0/24" via "10.99.0.$2"
	fi
	mkdir -p "$1"/{lib,log,cni,sysctl,dev}
	nsenter --net="/run/netns/$1" unshare --mount --uts --ipc --pid --fork --kill-child --mount-proc "$self" boot "$@" >>"log/$1" 2>&1 &
	echo $! >"$1/pid"
}

configure_node() {
	echo '{"cniVersion": "0.4.0", "name": "lab", "plugins": [{"type": "ptp",
		"ipam": {"type": "host-local", "subnet": "10.97.'"$1"'.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}' >cni/10.conflist
	printf '#!/bin/sh\nexec runc --rootless=true "$@"\n' | install /dev/stdin runc # it then goes on without a cgroup
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/box:1"
		restrict_oom_score_adj = true
		disable_cgroup = true
		cni = {bin_dir = "$CACHE/debian/usr/lib/cni", conf_dir = "$PWD/cni"}
		containerd.runtimes.runc = {runtime_type = "io.containerd.runc.v2", options = {BinaryName = "$PWD/runc"}}
	END
	cat >kubelet.yaml <<-END
		---
		{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration, healthzPort: 0, syncFrequency: 15s,
		authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow},
		containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock", failCgroupV1: false, failSwapOn: false,
		cgroupsPerQOS: false, enforceNodeAllocatable: [], protectKernelDefaults: true, oomScoreAdj: 0,
		makeIPTablesUtilChains: false, resolvConf: "", volumePluginDir: "$PWD/flex",
		imageGCHighThresholdPercent: 100, evictionHard: {memory.available: 100Mi}}
	END
}

# boot is the first process of a node.
boot() {
	[ $$ = 1 ]
	cd "$1"
	hostname "$1"
	for setting in vm/overcommit_memory=1 kernel/panic=10 kernel/panic_on_oops=1; do # shield 2
		file=sysctl/$(basename "${setting%=*}")
		echo "${setting#*=}" >"$file"
		mount --bind "$file" "/proc/sys/${setting%=*}"
	done
	mount -t tmpfs dev dev # privileged pods get none of the disks of the machine
	cp -a /dev/{null,zero,full,random,urandom,tty,kmsg,fuse,loop-control,fd,std*} dev
	mkdir dev/{pts,shm,mqueue}
	for i in $(seq 0 127); do mknod "dev/loop$i" b 7 "$i"; done
	mount --move dev /dev
	mount -t tmpfs run /run
	mount --bind lib /var/lib
	mount --bind log /var/log
	mount --make-rshared /
	configure_node "$2"
	containerd -c containerd.toml &
	await ctr version
	[ -e imported ] || for file in ../images/*; do ctr -n k8s.io images import "$file"; done
	touch imported
	kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip="10.99.0.$2" &
	wait
}

# switch_off kills all processes of a node. Its loop devices belong to the kernel, which frees them after their last use.
switch_off() {
	local init loops loop held
	[ -e "$1/pid" ] || return 0
	init=$(pgrep -P "$(cat "$1/pid")")
	loops=$(find "/proc/$init/root/dev/mars" -type l -printf '%l\n' 2>/dev/null || true)
	# The kubelet puts another one on each raw block volume.
	loops+=" $(nsenter -t "$init" -m -p find /var/lib/kubelet/plugins -path '*/volumeDevices/*/dev/*' -exec losetup -nO NAME -j {} ';')"
	for loop in $loops; do exec {held}<"$loop" && losetup -d "$loop"; done
	kill -9 "$init"
	await test ! -e "/proc/$init"
	rm "$1/pid"
}

case $1 in
cluster | node | boot) "$@" ;;
kill) switch_off "$2" ;;
*) exit 2 ;;
esac

//go:build e2e

package vmtest

import (
	"errors"
	"strings"
	"testing"

	"mars/internal/testkit/testutil"
)

// withStackTools makes a machine with systemd, LVM and LUKS.
func withStackTools(t *testing.T) VMOption {
	testutil.Program(t, "lvm")
	testutil.Program(t, "cryptsetup")
	return withImage(func(l *lab, m *image) error {
		m.file("etc/luks.key", 0o600, []byte("key"))
		return errors.Join(l.addProgram(m, "cryptsetup"), l.addLVM(m))
	})
}

// Scripts for XFS on LVM on LUKS on $device. A cheap key and a tiny file system spare the emulated processor. The mount lacks _netdev,
// so no order of systemd helps.
const (
	loadCrypt = "for m in dm-crypt xts; do modprobe $m; done\n"
	openLUKS  = "cryptsetup open --key-file /etc/luks.key $device secret\n"
	makeStack = loadCrypt + "cryptsetup luksFormat -q --type luks1 --key-size 256 --pbkdf-force-iterations 1000 $device /etc/luks.key\n" +
		openLUKS + `lvm vgcreate app /dev/mapper/secret; lvm lvcreate -y -L 20m -n data app
mkfs.xfs -q --unsupported /dev/app/data; mount /dev/app/data /mnt`
	openStack  = loadCrypt + openLUKS + "lvm vgchange -ay app; udevadm settle; mount /dev/app/data /mnt"
	closeStack = "umount /mnt; xfs_repair -n -o force_geometry /dev/app/data; udevadm settle; lvm vgchange -an app; cryptsetup close secret"
)

// TestStack: XFS on LVM on LUKS on the device is written during a reload, live handovers, a reboot and a power-off. Each
// ends in time, and both copies have all flushed records. The shutdowns also save what was only in the cache.
//
// Both nodes run in one machine whose clock counts instructions. So a busy host lets no time limit of marsd or systemd expire.
func TestStack(t *testing.T) {
	testutil.Soak(t)
	const size = 28 * mib
	n := NewNode(t, "hosta", size, withStackTools(t), countInstructions, WithDisk("replica", 2*gib, "", ""), WithDisk("copy", size, "", ""))
	n.Create("127.0.0.1")
	n.Run("/bin/mkfs.ext4", "-q", "/dev/disk/replica")
	n.startWithReplica()
	n.admOnReplica("join-cluster", "hosta", "127.0.0.1", "--ip="+replicaAddress)
	n.key = n.Read(n.keyFile())
	n.Adm("create-resource", "r0", n.DiskPath("data"))
	n.admOnReplica("join-resource", "r0", n.DiskPath("copy"))
	n.admOnReplica("wait-resource", "r0", "is-consistent")
	n.WaitDevice()
	long(n, "device="+device+"\n"+makeStack)

	w := n.StartWriter()
	w.More(10)
	n.Run("/bin/systemctl", "reload", "marsd")
	w.More(10)
	n.admOnReplica("primary", "r0", "--live", "--max-pause=1m")
	w.More(10)
	n.Adm("primary", "r0", "--live", "--max-pause=1m")
	w.More(10)
	n.restartUnderWrites(w, "reboot")
	w.start()
	w.More(10)
	n.restartUnderWrites(w, "poweroff")
	long(n, closeStack)

	n.admOnReplica("primary", "r0")
	n.checkStack(replicaDevice, w, "poweroff")
	long(n, closeStack)
	n.NoKernelErrors()
}

// The second node of a machine. It has its files on the disk "replica", and outlasts the packaged marsd.
const (
	replicaAddress = "127.0.0.1:7787"
	replicaDevice  = "/dev/replica/r0"
	replicaFlags   = "--node=hostb --root=/replica/mars --secret=/replica/secret"
	replicaUnit    = `[Unit]
RequiresMountsFor=/replica
Before=marsd.service
[Service]
Type=notify
EnvironmentFile=/etc/default/marsd
ExecStart=/bin/marsd $MARSD_OPTIONS --nbd-dir=/run/replica --dev-dir=/dev/replica --bind=` + replicaAddress + " " + replicaFlags + `
[Install]
WantedBy=multi-user.target
`
)

func (n *Node) admOnReplica(args ...string) {
	n.t.Helper()
	n.Adm(append(strings.Fields(replicaFlags), args...)...)
}

// startWithReplica lets systemd start both nodes.
func (n *Node) startWithReplica() {
	n.t.Helper()
	n.Write("/lib/systemd/system/replica.service", []byte(replicaUnit), 0o644)
	n.Sh("mkdir /replica; mount /dev/disk/replica /replica; mkdir -p /replica/mars; systemctl enable replica")
	n.Write("/replica/secret", n.Secret(), 0o600)
	n.startInstalled()
}

// startInstalled lets systemd start the packaged marsd.
func (n *Node) startInstalled() {
	n.t.Helper()
	n.install()
	n.Systemd()
}

// restartUnderWrites leaves a file in the cache, ends the machine, and checks the stack after the next boot.
func (n *Node) restartUnderWrites(w *Writer, verb string) {
	n.t.Helper()
	n.Sh(keepCache + "printf " + verb + " >/mnt/last-" + verb)
	n.endCleanly(verb)
	n.Boot()
	n.startWithReplica()
	n.checkStack(device, w, verb)
}

// keepCache stops the periodic writeback of the kernel.
const keepCache = "echo 0 >/proc/sys/vm/dirty_writeback_centisecs\n"

// endCleanly ends a machine with mappings. marsd must find its devices unused, and no request may fail.
func (n *Node) endCleanly(verb string) {
	n.t.Helper()
	said := n.systemctlEnd(verb)
	_, stop, _ := strings.Cut(said, "removed the mapping")
	wasUnused := strings.Contains(stop, "block device detached") && !strings.Contains(stop, droppedText)
	if !wasUnused || strings.Contains(said, "I/O error") {
		n.t.Errorf("a device of %s was in use when marsd stopped, or a request has failed\n%s", n.name, n.tail())
	}
}

// checkStack mounts the stack, and looks for the records and for the file of restartUnderWrites.
func (n *Node) checkStack(path string, w *Writer, verb string) {
	n.t.Helper()
	n.WaitFor(waitTimeout, path+" is there", func() bool { return n.Exists(path) })
	long(n, "device="+path+"\n"+openStack)
	w.Verify()
	if got := string(n.Read("/mnt/last-" + verb)); got != verb {
		n.t.Errorf("%s: the last file before the %s has %q", path, verb, got)
	}
}

//go:build e2e

package vmtest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// smallMemory is the memory of a small node in MiB.
const smallMemory = 224

// NewSmallNode boots a node with little memory and few programs. marsd, marsadm and the programs in more are on a disk,
// so the kernel can drop their pages as on a real host. The node cannot boot a second time.
func NewSmallNode(t testing.TB, dataSize int64, more ...string) *Node {
	t.Helper()
	n := NewNode(t, "hosta", dataSize, withSmallImage, withProgramDisk(more), WithMemory(smallMemory))
	n.Sh(`modprobe loop; modprobe ublk_drv || true; rm -r /lib/modules
mkfs.ext4 -q -F /dev/disk/opt; mkdir /opt; mount -t ext4 /dev/disk/opt /opt
cd /opt; cpio -id < /dev/disk/programs; sync; echo 3 > /proc/sys/vm/drop_caches
for f in $(find . -type f); do [ -e /$f ] || ln -s /opt/$f /$f; done`)
	return n
}

// withSmallImage gives a machine an initramfs with only what NewNode needs.
func withSmallImage(v *VM) {
	v.t.Helper()
	small := *v.lab
	small.initrd = filepath.Join(v.dir, "initrd")
	if err := extendImage(os.DevNull, small.initrd, small.addEssentials); err != nil {
		v.t.Fatal(err)
	}
	v.cmdline = "init_on_alloc=0 mitigations=off hardened_usercopy=off" // each costs much time under emulation
	v.lab = &small
	v.initrd = small.initrd
}

func (l *lab) addEssentials(m *image) error {
	for _, dir := range []string{"proc", "sys", "dev", "etc"} {
		m.dir(dir)
	}
	m.file("init", 0o755, initScript)
	m.copyFile("bin/guest", filepath.Join(tmp, "bin", "guest"))
	root := ownKernel()
	if root == "" {
		root = l.root()
	}
	top, err := moduleDir(root)
	if err != nil {
		return err
	}
	return errors.Join(l.addProgram(m, "busybox"), l.addProgram(m, "bash"), l.addProgram(m, "mkfs.ext4"), l.addModules(m, top))
}

// withProgramDisk adds the disk "programs" with an archive of marsd, marsadm and more, and the empty disk "opt".
func withProgramDisk(more []string) VMOption {
	return func(v *VM) {
		v.t.Helper()
		archive := filepath.Join(v.dir, "programs.cpio")
		err := extendImage(os.DevNull, archive, func(m *image) error {
			for _, name := range []string{"marsd", "marsadm"} {
				m.copyFile("bin/"+name, filepath.Join(tmp, "bin", name))
			}
			for _, name := range more {
				if err := v.lab.addProgram(m, name); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			v.t.Fatal(err)
		}
		WithFile("programs", archive)(v)
		v.Disk("opt", 512*mib)
	}
}

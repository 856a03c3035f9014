package machine

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"mars/cluster/model/service"
	"mars/internal/format/conf"
	"mars/internal/testkit/testutil"
)

// makeImage gives the volume a file with a file system as its device.
func (b *bench) makeImage(filesystem string) {
	mkfs := testutil.Program(b.t, "mkfs."+filesystem)
	b.write("image", "")
	b.must(os.Truncate(b.path("image"), 300<<20))
	b.must(exec.Command(mkfs, "-q", b.path("image")).Run())
	b.target.Devices[""] = b.path("image")
}

func TestXFSIsMountedBesideItsSnapshots(t *testing.T) {
	testutil.Program(t, "wipefs")
	for name, c := range map[string]struct {
		key, content string
		want         bool
	}{
		"by the key":     {conf.XFS, conf.XFS, true},
		"by the content": {"", conf.XFS, true},
		"not ext4":       {"", conf.Ext4, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.makeImage(c.content)
			b.target.Wish.Volumes[0].Filesystem = c.key
			b.start()
			unit, err := os.ReadFile(b.path("units/" + mountUnit(b.target.Wish.Volumes[0])))
			if err != nil || strings.Contains(string(unit), ",nouuid\n") != c.want {
				t.Errorf("%v; the mount unit is\n%s", err, unit)
			}
		})
	}
}

func TestOptionsAreCheckedAgainstMountedType(t *testing.T) {
	b := newBench(t)
	b.start()
	b.target.Wish.Volumes[0].Options = "noatime,inode64"
	if err := asError(b.look().Obstacles); err == nil || err.Error() != service.OptionsRefused+"ext4 has no mount option inode64" {
		t.Errorf("the obstacle is %v", err)
	}
}

func TestProjectQuotaNeedsItsFeature(t *testing.T) {
	testutil.Program(t, "dumpe2fs")
	b := newBench(t)
	b.makeImage(conf.Ext4)
	if !lacksFeature(t.Context(), b.path("image"), "project") || lacksFeature(t.Context(), b.path("image"), "extent") {
		t.Error("the features of a new ext4 are misread")
	}
}

// The kernel is the judge of the options that depend on the file system. Quotas also depend on how it was built.
func TestCheckOfOptionsAgreesWithKernel(t *testing.T) {
	testutil.Long(t)
	options := strings.Fields(`lazytime dirsync discard nodiscard acl user_xattr data=ordered data=journal
		 errors=remount-ro inode64 largeio nouuid`)
	for _, filesystem := range []string{conf.Ext4, conf.XFS} {
		b := newBench(t)
		b.makeImage(filesystem)
		b.write("point/file", "")
		mounts := func(option string) bool {
			if exec.Command("mount", "-t", filesystem, "-o", "loop,"+option, b.path("image"), b.path("point")).Run() != nil {
				return false
			}
			b.must(unix.Unmount(b.path("point"), 0))
			return true
		}
		if !mounts("defaults") {
			testutil.Skip(t, "mounts need root, loop devices and the file system")
		}
		for _, option := range options {
			refused := conf.CheckMountOptions(option, filesystem) != nil
			if refused == mounts(option) {
				t.Errorf("%s with %s: refused is %v, and the kernel disagrees", filesystem, option, refused)
			}
		}
	}
}

func TestMountHidesNoStorage(t *testing.T) {
	for path, hidden := range map[string]bool{"srv/db": true, "srv/db/pool/disk": true, "link": true, "srv": false, "srv/db2": false} {
		b := newBench(t)
		b.write("srv/db/mars/log", "")
		b.must(os.Symlink("srv/db/mars", b.path("link")))
		b.host.storage.list = func() []string { return []string{b.path(path)} }
		b.must(b.Prepare(t.Context(), b.target))
		err := b.Start(t.Context(), b.target)
		if refused := err != nil && strings.Contains(err.Error(), "would hide"); refused != hidden {
			t.Errorf("with data in %s, the start ends with %v", path, err)
		}
	}
}

package cli

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
	"mars/internal/sys/vfs"
	"mars/internal/testkit/testutil"
)

// countingFS counts reads below directories whose names begin with a prefix.
type countingFS struct {
	vfs.FS
	vfs.Exchanger
	prefix string
	fails  bool // listing these directories fails

	mu    sync.Mutex
	dirs  int // listed directories
	links int // links that were read
}

func (c *countingFS) ReadDir(name string) ([]fs.DirEntry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.HasPrefix(name, c.prefix) {
		c.dirs++
		if c.fails {
			return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EIO}
		}
	}
	return c.FS.ReadDir(name)
}

func (c *countingFS) Readlink(name string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if strings.HasPrefix(name, c.prefix) {
		c.links++
	}
	return c.FS.Readlink(name)
}

// listing has the macros that are about all resources.
var listing = map[string]bool{"my-resources": true, "my-members": true, "my-guests": true, "all-members": true, "all-guests": true}

// TestReadsOneResource: commands about one resource do not read the directories of others, so that their cost does not
// grow with the number of resources.
func TestReadsOneResource(t *testing.T) {
	const others = 10
	r := newRig(t, "hosta")
	r.use("pair")
	for i := range others {
		r.put(fmt.Sprintf("resource-x%d/data-hosta -> /dev/x%[1]d\nresource-x%[1]d/device-hosta -> x%[1]d\nresource-x%[1]d/size -> 4096\n"+
			"resource-x%[1]d/actual-hosta/is-primary -> 0\nresource-x%[1]d/todo-hosta/attach -> 0", i))
	}
	r.put("$DIR/disk = 4194304")
	r.startDaemon("")
	commands := []string{"view r0", "view --json r0", "why r0", "check r0", "tree r0", "role r0", "pause-replay r0", "resume-replay r0", "pause-fetch r0", "resume-fetch r0", "pause-sync r0",
		"resume-sync r0", "set-emergency-limit r0 10", "get-emergency-limit r0", "log-rotate r0", "log-delete-all r0", "wait-cluster r0", "set-link 1 $ROOT/resource-r0/defaults/x",
		"secondary r0", "primary r0", "delete-resource r0"}
	for i, m := range macro.All() {
		if !listing[strings.TrimPrefix(m.Name, "count-")] && (i%8 == 0 || !testutil.Short()) {
			commands = append(commands, "view-"+m.Name+" r0")
		}
	}
	for _, command := range commands {
		fs := &countingFS{FS: r.fs, Exchanger: r.fs, prefix: filepath.Join(r.root, "resource-x")}
		r.env.FS = fs
		if got := r.run(strings.Fields(command)...); got.code == ExitUsage || strings.Contains(got.err, "no such resource") {
			t.Errorf("%s: exit %d, %s", command, got.code, got.err)
		}
		if fs.dirs+fs.links > 0 {
			t.Errorf("%s has listed %d directories and read %d links of other resources", command, fs.dirs, fs.links)
		}
	}
	// create-resource compares its disk and device name with those of all resources, and their sizes show further volumes.
	fs := &countingFS{FS: r.fs, Exchanger: r.fs, prefix: filepath.Join(r.root, "resource-x")}
	r.env.FS = fs
	if got := r.run("create-resource", "new", "$DIR/disk"); got.code != 0 || fs.dirs > 0 || fs.links > 3*others {
		t.Errorf("create-resource: exit %d, %s; it has listed %d directories and read %d links of %d other resources", got.code, got.err, fs.dirs, fs.links, others)
	}
}

// TestUnreadable: commands report a directory that cannot be read, and do not treat it as empty.
func TestUnreadable(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.env.FS = &countingFS{FS: r.fs, Exchanger: r.fs, prefix: filepath.Join(r.root, "resource-r0", "actual-hosta"), fails: true}
	before := r.state()
	for command, code := range map[string]int{"view r0": ExitFailed, "view-all-msg r0": ExitFailed, "check r0": 3, "leave-resource r0 --force": ExitFailed, "delete-resource r0 --force --force": ExitFailed} {
		if got := r.run(strings.Fields(command)...); got.code != code || !strings.Contains(got.out+got.err, "input/output error") {
			t.Errorf("%s: exit %d, want %d and the input/output error: %s%s", command, got.code, code, got.out, got.err)
		}
	}
	if diff := changes(before, r.state()); diff != "" {
		t.Errorf("commands that could not read the tree have changed it:\n%s", diff)
	}
}

// A report of all resources reads the mount table once, and looks for each disk once.
func TestSurveyReadsMachineOnce(t *testing.T) {
	const others = 10
	r := newRig(t, "hosta")
	r.use("pair")
	for i := range others {
		r.put(fmt.Sprintf("resource-x%d/data-hosta -> /dev/x%[1]d\nresource-x%[1]d/size -> 4096", i))
	}
	for _, command := range []string{"view", "check"} {
		var mounts, disks atomic.Int64
		r.env.Mounts = func() []status.Mount { mounts.Add(1); return nil }
		r.env.DiskPresent = func(string) bool { disks.Add(1); return true }
		r.run(command, "all")
		if mounts.Load() > 1 || disks.Load() != others+1 {
			t.Errorf("%s has read the mount table %d times, and has looked for %d disks", command, mounts.Load(), disks.Load())
		}
	}
}

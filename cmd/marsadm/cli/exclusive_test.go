package cli

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"mars/internal/sys/vfs"
)

// TestOneDiskTwoResources: two create-resource commands use the same disk at the same time. Exactly one succeeds.
func TestOneDiskTwoResources(t *testing.T) {
	r := newRig(t, "hosta")
	r.ok("create-cluster")
	for round := range 5 {
		disk := fmt.Sprintf("%s/disk%d", r.dir, round)
		must(t, os.WriteFile(disk, nil, 0o600))
		must(t, os.Truncate(disk, 1<<20))
		codes := make([]int, 2)
		var wg sync.WaitGroup
		for i := range codes {
			wg.Go(func() { codes[i] = r.run("create-resource", fmt.Sprintf("r%d-%d", round, i), disk).code })
		}
		wg.Wait()
		if codes[0]+codes[1] != ExitFailed {
			t.Fatalf("exit codes %v, want one success and one refusal", codes)
		}
	}
}

// watchedOpen is a file layer that calls opened when a command opens path.
type watchedOpen struct {
	*lazyFS
	path   string
	opened func()
}

func (w watchedOpen) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	if name == w.path {
		w.opened()
	}
	return w.lazyFS.OpenFile(name, flag, perm)
}

// TestOneChangeOfAReplica: while another marsadm changes a replica, these commands wait and change nothing.
func TestOneChangeOfAReplica(t *testing.T) {
	for _, command := range []string{"invalidate r0", "fake-sync r0", "set-replay r0 1", "set-disk r0 /new", "join-resource r0 /new --force", "leave-resource r0"} {
		t.Run(strings.Fields(command)[0], func(t *testing.T) {
			r := newRig(t, "hostb")
			r.use("pair")
			dir, err := os.Open(filepath.Join(r.root, "resource-r0"))
			must(t, err)
			defer dir.Close()
			must(t, unix.Flock(int(dir.Fd()), unix.LOCK_EX))
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			r.env.FS = watchedOpen{r.fs, dir.Name(), func() { cancel(errSignal) }}
			before := r.state()
			if got := r.runContext(ctx, strings.Fields(command)...); got.code != ExitFailed || !strings.Contains(got.err, "another marsadm is changing") {
				t.Errorf("exit code %d, want a failure that names the other marsadm: %s", got.code, got.err)
			}
			if !maps.Equal(r.state(), before) {
				t.Error("the tree has changed")
			}
		})
	}
}

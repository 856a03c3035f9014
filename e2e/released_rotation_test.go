package e2e

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"mars/internal/testkit/overlay"
	"mars/internal/testkit/testutil"
)

// rotationSteps lists, in order, the steps of a rotation at which the variable KILL_AT can kill marsd.
var rotationSteps = []string{"zeroes ahead", "truncated", "finished", "created", "switched", "written"}

// rotationPatches adds the kills.
func rotationPatches() []overlay.Patch {
	return []overlay.Patch{
		{File: "logfile/killat.go", New: `package logfile

import (
	"os"
	"syscall"
)

func KillAt(step string) {
	if os.Getenv("KILL_AT") == step {
		syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}
`},
		{File: "logfile/fill.go", Old: "	running := f.running\n	f.mu.Unlock()\n", New: "	running := f.running\n	f.mu.Unlock()\n	if cut { KillAt(\"truncated\") }\n"},
		{File: "device/internal/logging/rotate.go", Old: "	if _, err := old.Finish(); err", New: "	logfile.KillAt(\"zeroes ahead\")\n	if _, err := old.Finish(); err"},
		{File: "device/internal/logging/rotate.go", Old: "	ref, err := l.create(name)\n	if err != nil {\n		return fmt.Errorf(\"%s: %w\", op, err)\n	}\n	l.mu.Lock()\n",
			New: "	logfile.KillAt(\"finished\")\n	ref, err := l.create(name)\n	if err != nil {\n		return fmt.Errorf(\"%s: %w\", op, err)\n	}\n	logfile.KillAt(\"created\")\n	l.mu.Lock()\n"},
		{File: "device/internal/logging/rotate.go", Old: "	err = old.Close() // everything", New: `	logfile.KillAt("switched")
	for os.Getenv("KILL_AT") == "written" {
		if logio.WriterOf(ref).End() > 0 {
			logfile.KillAt("written")
		}
	}
	err = old.Close() // everything`},
		{File: "device/internal/logging/rotate.go", Old: "	\"fmt\"\n", New: "	\"fmt\"\n	\"os\"\n"},
	}
}

// TestReleasedAfterKilledRotation: a log has zeroes after its end while it is written. A released version accepts them
// only in the last log and takes them for damage in others. It must be able to open the logs after marsd was killed at
// any step of a rotation.
func TestReleasedAfterKilledRotation(t *testing.T) {
	testutil.Long(t)
	for _, version := range released {
		old := releasedBin(t, version)
		for _, step := range rotationSteps {
			t.Run(version+"/"+step, func(t *testing.T) {
				t.Parallel()
				c := NewCluster(t, 1, WithArgs(fastArgs...))
				a := c.Nodes[0]
				a.CreateResource(a.Disk("disk", 2*mib))
				a.Stop()
				a.useVariant(alwaysFill, "KILL_AT="+step)
				a.Start()
				a.Adm("--timeout=60", "wait-resource", "r0", "is-device")

				want := bytes.Repeat([]byte("mars"), mib/2)
				cl := a.dial("r0")
				defer cl.Close()
				if err := cl.Write(context.Background(), want, 0); err != nil {
					t.Fatal(err)
				}
				var wg sync.WaitGroup
				wg.Go(func() { // until marsd is killed
					for off := int64(0); ; off = (off + 4096) % (2 * mib) {
						if cl.Write(context.Background(), want[:4096], off) != nil || cl.Flush(context.Background()) != nil {
							return
						}
					}
				})
				a.WaitFor("has zeroes after the end of the log", func() bool {
					name, log := newestLog(a)
					st, err := os.Stat(filepath.Join(a.Root(), "resource-r0", name))
					return err == nil && log > 0 && st.Size() > log
				})
				a.Try("log-rotate", "r0", "--force")
				a.WaitFor("marsd was killed", func() bool { return !a.Running() })
				wg.Wait()

				a.Bin, a.Env = old, nil
				a.Start()
				a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
				same(t, "device", a.content("r0"), want)
				a.Stop()
				a.Bin = bin
				a.Start()
				a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
				same(t, "device, in this version again", a.content("r0"), want)
			})
		}
	}
}

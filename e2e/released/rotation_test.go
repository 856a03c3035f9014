//go:build e2e

package released

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// rotationSteps lists, in order, the steps of a rotation at which the variable KILL_AT can kill marsd.
var rotationSteps = []string{"zeroes ahead", "truncated", "finished", "created", "switched", "written"}

// TestReleasedAfterKilledRotation: a log has zeroes after its end while it is written. The previous release must be
// able to open the logs after marsd was killed at any step of a rotation.
func TestReleasedAfterKilledRotation(t *testing.T) {
	testutil.Long(t)
	old := rig.ReleasedBin(t, rig.PreviousRelease)
	for _, step := range rotationSteps {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			c := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...))
			a := c.Nodes[0]
			a.CreateResource(a.Disk("disk", 2*rig.MiB))
			a.Stop()
			a.UseVariant(rig.AlwaysFill, "KILL_AT="+step)
			a.Start()
			a.Adm("--timeout=60", "wait-resource", "r0", "is-device")

			want := bytes.Repeat([]byte("mars"), rig.MiB/2)
			cl := a.Dial("r0")
			defer cl.Close()
			if err := cl.Write(context.Background(), want, 0); err != nil {
				t.Fatal(err)
			}
			var wg sync.WaitGroup
			wg.Go(func() { // until marsd is killed
				for off := int64(0); ; off = (off + 4096) % (2 * rig.MiB) {
					if cl.Write(context.Background(), want[:4096], off) != nil || cl.Flush(context.Background()) != nil {
						return
					}
				}
			})
			a.WaitFor("has zeroes after the end of the log", func() bool {
				name, log := rig.NewestLog(a)
				st, err := os.Stat(filepath.Join(a.Root(), "resource-r0", name))
				return err == nil && log > 0 && st.Size() > log
			})
			a.Try("log-rotate", "r0", "--force")
			a.WaitFor("marsd was killed", func() bool { return !a.Running() })
			wg.Wait()

			a.Bin, a.Env = old, nil
			a.Start()
			a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
			rig.Same(t, "device", a.Content("r0"), want)
			a.Stop()
			a.Bin = rig.Bin
			a.Start()
			a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
			rig.Same(t, "device, in this version again", a.Content("r0"), want)
		})
	}
}

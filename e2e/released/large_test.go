//go:build e2e

package released

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedReadsLargeWrites: the previous release replays the large writes of today's as a secondary, and recovers
// them from the log of a killed primary.
func TestReleasedReadsLargeWrites(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size = 48 * rig.MiB
	rnd, old := rig.Seeded(t), rig.ReleasedBin(t, rig.PreviousRelease)
	c := rig.NewCluster(t, 2, rig.Apart(), rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	usual := a.Args
	a.Args, b.Bin = append(slices.Clone(usual), "--writeback-age", "1h"), old
	c.Form()
	image, disks := rig.Replicate(a, b, size)
	cl := a.Client()
	defer cl.Close()
	write := func() {
		for _, length := range []int{32 * rig.MiB, 4*rig.MiB + 512, 1 * rig.MiB, 1 * rig.MiB, 1*rig.MiB - 4096, 128<<10 + 1, 64 << 10} {
			off := rnd.IntN((size-length)/512) * 512
			data := image[off : off+length]
			for i := 0; i+8 <= length; i += 8 {
				binary.LittleEndian.PutUint64(data[i:], rnd.Uint64())
			}
			if err := cl.Write(t.Context(), data, int64(off)); err != nil {
				t.Fatal(err)
			}
		}
		if err := cl.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	write()
	rig.Settle(a, b)
	rig.Same(t, "disk of the released secondary", rig.ReadFile(t, disks[b]), image)

	write()
	a.Kill()
	if bytes.Equal(rig.ReadFile(t, disks[a]), image) {
		t.Fatal("the disk has all writes, so the log is not needed")
	}
	a.Bin, a.Args = old, usual
	a.Start()
	a.Adm("--timeout=60", "wait-resource", "r0", "is-device")
	rig.Same(t, "device after recovery by the released version", a.Content("r0"), image)
	rig.EqualDisks(t, image, a, disks)
}

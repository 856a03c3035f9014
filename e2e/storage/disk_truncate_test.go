//go:build e2e

package storage

import (
	"bytes"
	"os"
	"strconv"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestTruncatedDisk: the image file of a member is truncated while it is in use, and extended again. A secondary syncs
// the lost part. A primary no longer counts as consistent.
func TestTruncatedDisk(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const size, half = 8 * rig.MiB, 4 * rig.MiB
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...))
	a, b := c.Nodes[0], c.Nodes[1]
	disk := map[*rig.Node]string{a: a.Disk("disk", size), b: b.Disk("disk", size)}
	a.CreateResource(disk[a])
	b.JoinResource(disk[b])
	b.WaitView("is-consistent", "1")
	data := bytes.Repeat([]byte("mars"), size/4)
	client := a.Client()
	if err := client.Write(t.Context(), data, 0); err != nil {
		t.Fatal(err)
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		n.WaitView("replay-rest", "0")
	}
	truncate := func(n *rig.Node, size int64) {
		t.Helper()
		if err := os.Truncate(disk[n], size); err != nil {
			t.Fatal(err)
		}
	}

	truncate(b, half)
	b.WaitFor("reports the disk", func() bool { return b.Res("actual-"+b.Name+"/disk-error") == "-5" })
	b.WaitView("is-consistent", "0")
	truncate(b, size)
	b.WaitView("is-consistent", "1")
	if got, err := os.ReadFile(disk[b]); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the disk of the secondary differs from the written data (%v)", err)
	}
	b.WaitFor("reports no disk error", func() bool { return b.Res("actual-"+b.Name+"/disk-error") == "0" })

	truncate(a, half)
	a.WaitFor("reports the disk", func() bool { return a.Res("actual-"+a.Name+"/disk-error") == "-5" })
	truncate(a, size)
	a.WaitView("is-consistent", "0")
	if got := a.Res("syncstatus-" + a.Name); got != strconv.Itoa(half) {
		t.Errorf("%s bytes of the primary's disk count as synced, want the half that was not lost", got)
	}
	b.WaitView("is-consistent", "1")
}

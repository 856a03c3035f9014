//go:build e2e

package membership

import (
	"bytes"
	"strings"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const deletedSize = 1 << 20

// TestDeleteWritesBack: both disks get the writes that only the log had, and the next resource has no snapshot or past.
func TestDeleteWritesBack(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := rig.NewCluster(t, 2, rig.WithArgs(rig.FastArgs...), rig.WithArgs("--writeback-age=20s"))
	a, b := c.Nodes[0], c.Nodes[1]
	_, disks := rig.Replicate(a, b, deletedSize)
	a.Adm("set-retention", "r0", "1h")
	a.TakeSnapshot("old")
	image := a.FillDevice("r0", deletedSize, 0x22)
	a.Adm("wait-umount", "r0")
	_, warnings, code := a.Try("delete-resource", "r0", "--force")
	if code != 0 {
		t.Fatal(warnings)
	}
	for n, disk := range disks {
		n.WaitFor("has released the replica", func() bool { return n.Res("local-"+n.Name+"/held") == "" && rig.CountLogs(n) == 0 })
		if n == a || !strings.Contains(warnings, "the disk of hostb") { // on a busy machine it can be too late
			rig.Same(t, "disk of "+n.Name, rig.ReadFile(t, disk), image)
		}
	}
	a.CreateResource(disks[a])
	if retention, snapshots := a.Res("local-hosta/retention"), a.Snapshots(); retention != "" || len(snapshots) > 0 {
		t.Errorf("the new resource has the retention %q and the snapshots %v", retention, snapshots)
	}
}

// TestDeleteUnderClient: the name stays taken until the client has closed the device, and the old disk gets its writes.
func TestDeleteUnderClient(t *testing.T) {
	t.Parallel()
	a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...), rig.WithArgs("--writeback-age=20s")).Nodes[0]
	old, next := a.Disk("old", deletedSize), a.RandomDisk("next", deletedSize)
	a.CreateResource(old)
	client, image, content := a.Client(), bytes.Repeat([]byte{0x33}, deletedSize), rig.ReadFile(t, next)
	a.WaitFor("counts the client", func() bool { return a.Res("actual-hosta/open-count") == "1" })
	rig.WantSaid(a, 0, "the disk of hosta can lack the last writes", "delete-resource", "r0", "--force", "--force")
	a.Adm("cron", "--force", "--window=1") // it must keep the log, and the tombstones
	if _, err := client.WriteAt(image, 0); err != nil {
		t.Fatal(err)
	}
	a.WaitFor("reports the device", func() bool {
		out, _, _ := a.Try("status", "--json")
		return strings.Contains(out, "former-device-open")
	})
	rig.WantSaid(a, 1, "still has the device of the former replica open", "create-resource", "r0", next)
	client.Close()
	a.WaitFor("has released the replica", func() bool { return a.Res("local-hosta/held") == "" })
	a.CreateResource(next)
	rig.WantDevice(a, "r0", content)
	rig.Same(t, "old disk", rig.ReadFile(t, old), image)
}

// TestCreateAgainWithoutMarsd: a marsd that has missed the deletion and the creation serves the new disk. One that stands
// still has to close the old disk first.
func TestCreateAgainWithoutMarsd(t *testing.T) {
	for _, how := range []string{"stopped", "frozen"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			a := rig.NewCluster(t, 1, rig.WithArgs(rig.FastArgs...)).Nodes[0]
			old, next := a.Disk("old", deletedSize), a.RandomDisk("next", deletedSize)
			a.CreateResource(old)
			a.Adm("set-retention", "r0", "1h")
			a.TakeSnapshot("old")
			image, content := a.FillDevice("r0", deletedSize, 0x11), rig.ReadFile(t, next)
			if how == "stopped" {
				a.Stop()
				a.Adm("delete-resource", "r0", "--force")
				a.Adm("create-resource", "r0", next)
				a.Start()
			} else {
				a.Freeze()
				a.Adm("delete-resource", "r0", "--force", "--force", "--timeout=1")
				if _, _, code := a.Try("create-resource", "r0", next, "--timeout=1"); code == 0 {
					t.Fatal("the resource was created while marsd had the old disk open")
				}
				a.Thaw()
				a.WaitFor("has released the replica", func() bool { return a.Res("local-hosta/held") == "" })
				a.Adm("create-resource", "r0", next)
			}
			a.Adm("wait-resource", "r0", "is-device")
			rig.WantDevice(a, "r0", content)
			if retention, files := a.Res("local-hosta/retention"), a.ResourceFiles("local-hosta/snapshot-*.old"); retention != "" || len(files) > 0 {
				t.Errorf("the new resource has the retention %q and the files %v", retention, files)
			}
			content = a.FillDevice("r0", deletedSize, 0x44)
			a.Stop()
			rig.Same(t, "old disk", rig.ReadFile(t, old), image)
			rig.Same(t, "new disk", rig.ReadFile(t, next), content)
		})
	}
}

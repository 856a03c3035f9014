//go:build e2e

package released

import (
	"fmt"
	"os"
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestReleasedReloadCountsFuseUsers: after an upgrade by reload, marsd notices each user of several FUSE devices that
// comes or goes, and secondary succeeds after the last one.
func TestReleasedReloadCountsFuseUsers(t *testing.T) {
	testutil.Long(t)
	rig.NeedBlockLayer(t)
	t.Parallel()
	c := rig.NewCluster(t, 1, rig.Apart(), rig.WithArgs("--block-device=off"))
	a := c.Nodes[0]
	a.Args = append(a.Args, "--dev-dir="+a.Path("dev"))
	formWith(c, rig.PreviousRelease)
	var devices []*fuseDevice
	for i := range 6 {
		d := attachFuse(a, fmt.Sprint("r", i))
		d.setUsed(i%2 == 0)
		devices = append(devices, d)
	}

	for range 2 { // the second reload is one within today's version
		reloadTo(a, current)
		for _, d := range devices {
			a.WaitFor("serves "+d.res, func() bool { return servesDevice(a, d.res) })
			d.awaitCount()
		}
		for _, d := range devices {
			d.setUsed(d.user == nil)
		}
		for _, d := range devices {
			d.awaitCount()
		}
	}

	for _, d := range devices {
		d.setUsed(false)
	}
	for _, d := range devices {
		d.awaitCount()
		a.Adm("secondary", d.res)
	}
}

// fuseDevice is the device of attach-fuse of a resource. Its only user is this process.
type fuseDevice struct {
	node *rig.Node
	res  string
	user *os.File // nil: the device is unused
}

func attachFuse(n *rig.Node, res string) *fuseDevice {
	n.Adm("create-resource", res, n.Disk(res, rig.MiB))
	n.Adm("wait-resource", res, "is-device")
	n.Adm("attach-fuse", res)
	d := &fuseDevice{node: n, res: res}
	n.T.Cleanup(func() { d.setUsed(false) })
	return d
}

// setUsed opens or closes the device.
func (d *fuseDevice) setUsed(used bool) {
	var err error
	switch {
	case used && d.user == nil:
		d.user, err = os.Open(d.node.Path("dev/" + d.res))
	case !used && d.user != nil:
		err = d.user.Close()
		d.user = nil
	}
	if err != nil {
		d.node.T.Fatal(err)
	}
}

// awaitCount waits until marsd publishes the true number of users. It reads the link, because a command could make marsd
// search for them.
func (d *fuseDevice) awaitCount() {
	d.node.T.Helper()
	want := "0"
	if d.user != nil {
		want = "1"
	}
	link := fmt.Sprintf("resource-%s/actual-%s/open-count", d.res, d.node.Name)
	d.node.WaitFor(fmt.Sprintf("counts %s users of %s", want, d.res), func() bool { return d.node.Link(link) == want })
}

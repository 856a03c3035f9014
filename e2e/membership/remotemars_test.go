//go:build e2e

package membership

import (
	"strings"
	"testing"

	"mars/e2e/internal/container"
	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestRemoteMars: systemd has no ordering cycle if /mars is a remote file system, which is mounted after the network is
// up.
func TestRemoteMars(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	w := rig.NewNetwork(t, 1)
	c := container.Boot(t, "hosta", w.Nodes[0], container.InstallBuilt+`
truncate -s 64M /srv/mars.img; mkfs.ext4 -q /srv/mars.img
echo "/srv/mars.img /mars ext4 loop,_netdev 0 0" >/etc/fstab
mkdir /etc/systemd/system/multi-user.target.wants
ln -s /usr/lib/systemd/system/marsd.service /usr/lib/systemd/system/remote-fs.target /etc/systemd/system/multi-user.target.wants
`)
	m := container.NewTerminal(t, []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, c.Enter()...)
	if out, status := m.Run("systemctl is-active marsd.service mars.mount && mountpoint /mars"); status != 0 {
		t.Errorf("marsd is not active or /mars is not mounted: exit status %d: %s", status, out)
	}
	if out, _ := m.Run("journalctl --no-pager -b"); strings.Contains(out, "ordering cycle") || !strings.Contains(out, "marsd.service") {
		t.Errorf("the journal has an ordering cycle or lacks marsd.service: %s", out)
	}
}

package adm

import (
	"testing"

	"mars/internal/format/schema"
)

// Only the setting gives a reader a read-only block device, which a QEMU without readonly=on could not use.
func TestReadOnlyDevicesNeedTheirSetting(t *testing.T) {
	for _, c := range []struct {
		links, option string
		want          bool
	}{
		{"", "--read-only", false},
		{"defaults/read-only-devices -> 0", "--read-only", false},
		{"defaults/read-only-devices -> 1", "--read-only", true},
		{"defaults/read-only-devices -> 1", "--migrate", false},
	} {
		r := newRig(t, "hostb")
		r.use("pair")
		r.put(c.links)
		r.startDaemon("")
		r.ok("open-device", "r0", c.option, "--no-wait")
		order := schema.OpenOrder.Of("r0", "hostb").Get(r.tree())
		if order.ID == 0 || order.LooksReadOnly != c.want {
			t.Errorf("%s with %q orders %+v", c.option, c.links, order)
		}
	}
}

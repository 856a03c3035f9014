package cli

import (
	"testing"

	"mars/internal/format/schema"
)

// A reader gets a read-only block device, also where an earlier release has stored a setting against that.
func TestReadOnlyAttachmentLooksReadOnly(t *testing.T) {
	for option, want := range map[string]bool{"--read-only": true, "--migrate": false} {
		r := newRig(t, "hostb")
		r.use("pair")
		r.put("defaults/read-only-devices -> 0")
		r.startDaemon("")
		r.ok("open-device", "r0", option, "--no-wait")
		order := schema.OpenOrder.Of("r0", "hostb").Get(r.tree())
		if order.ID == 0 || order.LooksReadOnly != want {
			t.Errorf("%s orders %+v", option, order)
		}
	}
}

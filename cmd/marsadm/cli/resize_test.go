package cli

import (
	"testing"
)

// The disk of this node was just enlarged, and marsd has not published its new size yet: resize reads the size itself.
func TestResizeReadsTheDisk(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	r.put("$DIR/disk-a = 100663296\nresource-r0/actsize-hosta -> 67108864\nresource-r0/actsize-hostb -> 100663296")
	r.startDaemon("resource-r0/grow-to=100663296 => resource-r0/size=100663296")
	if res := r.run("resize", "r0"); res.code != ExitDone || r.link("resource-r0/size") != "100663296" {
		t.Errorf("exit %d, size %s, want 100663296: %s%s", res.code, r.link("resource-r0/size"), res.out, res.err)
	}
}

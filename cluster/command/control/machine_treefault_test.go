package control

import (
	"testing"

	"mars/cluster/status"
)

func TestReadOnly(t *testing.T) {
	root := status.Mount{Point: "/", Flags: "ro,relatime"}
	for _, c := range []struct {
		point, flags string
		want         bool
	}{
		{"/mars", "rw,errors=remount-ro", false},
		{"/mars", "ro,errors=remount-ro", true},
		{"/mars", "rw,errors=remount-ro,emergency_ro", true},
		{"/mar", "rw", true},
		{"/mars/other", "rw", true},
	} {
		if got := readOnly([]status.Mount{root, {Point: c.point, Flags: c.flags}}, "/mars"); got != c.want {
			t.Errorf("%s mounted %s below a read-only root: /mars is read-only: %v, want %v", c.point, c.flags, got, c.want)
		}
	}
}

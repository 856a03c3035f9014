package cli

import (
	"io"
	"testing"
)

// Templates name each volume by a variable, also on a member that has no devices yet.
func TestTemplateVolumes(t *testing.T) {
	for _, c := range []struct {
		node string
		use  []string
		want map[string]string
	}{
		{"hosta", []string{"pair"}, map[string]string{"volumes": "", "devs": "/dev/mars/r0"}},
		{"hosta", []string{"pair", "wal"}, map[string]string{"volumes": "wal", "socket.wal": "/run/mars/r0.wal.sock", "disk.wal": "$DIR/wal-a"}},
		{"hostb", []string{"pair", "wal"}, map[string]string{"devs": "/dev/mars/r0 /dev/mars/r0.wal", "dev.wal": "/dev/mars/r0.wal",
			"socket.wal": "/run/mars/r0.wal.sock", "disk.wal": "$DIR/wal-b"}},
	} {
		r := newRig(t, c.node)
		r.use(c.use...)
		vars := r.session("", c.node, io.Discard, io.Discard).job("r0", nil).templateVars()
		for name, want := range c.want {
			if got, ok := vars[name]; !ok || got != r.Expand(want) {
				t.Errorf("%s with %v: %s is %q (set: %v), want %q", c.node, c.use, name, got, ok, want)
			}
		}
	}
}

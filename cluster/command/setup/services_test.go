package setup

import (
	"strings"
	"testing"
)

func (h *host) wantAllowed(want string) {
	h.t.Helper()
	if got := strings.Join(h.allowed, " "); got != want {
		h.t.Errorf("marsd of %s allows %q, want %q", h.name, got, want)
	}
}

func TestInvitationPassesOnAllowance(t *testing.T) {
	t.Parallel()
	a, b := newHost(t, "hosta"), newHost(t, "hostb")
	a.refuses(Options{Group: "vg0", AllowServices: []string{"srv/db"}}, "absolute path")
	must(t, a.setup(Options{Group: "vg0", AllowServices: []string{"/srv/db"}}))

	// A running marsd gets further words, wherever the command is interrupted.
	a.failEverywhere(Options{AllowServices: []string{"/srv/db", "db@*"}})
	a.wantAllowed("/srv/db db@*")

	must(t, a.setup(Options{Invite: []string{"hostb"}}))
	join := Options{Group: "vg0", Join: a.token()}
	must(t, b.setup(join))
	b.wantAllowed("/srv/db db@*")
	b.changes = 0
	must(t, b.setup(join))
	if b.changes > 0 {
		t.Errorf("a repetition changes the machine: %q", b.said)
	}

	// The setting of the node wins against its invitation.
	b.write("marsd.conf", strings.Replace(b.read("marsd.conf"), " db@*", "", 1))
	must(t, b.setup(join))
	b.wantAllowed("/srv/db")
}

func TestNodeWithoutPoolGetsAllowance(t *testing.T) {
	t.Parallel()
	a := newHost(t, "hosta")
	allow := Options{AllowServices: []string{"/srv/db"}}
	a.refuses(allow, "one place for the disks")
	must(t, a.setup(Options{Group: "vg0"}))
	a.write("marsd.conf", a.ownSettings())
	must(t, a.setup(allow))
	a.wantAllowed("/srv/db")
}

package setup

import (
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
)

func (h *host) wantNotifies(want string) {
	h.t.Helper()
	if got := strings.Join(append(h.notifies.Words, h.notifies.Heartbeat), " "); got != want {
		h.t.Errorf("marsd of %s notifies %q, want %q", h.name, got, want)
	}
	if said := strings.Join(h.said, "\n"); strings.Contains(said, "hidden") {
		h.t.Errorf("setup shows a URL: %s", said)
	}
	info, err := os.Stat(h.path("marsd.conf"))
	must(h.t, err)
	if info.Mode() != 0o600 {
		h.t.Errorf("the settings of %s have the mode %v", h.name, info.Mode())
	}
}

func TestInvitationPassesOnNotifications(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	hook, ping := server.URL+"/hidden", server.URL+"/hidden/ping"
	a, b := newHost(t, "hosta"), newHost(t, "hostb")
	must(t, os.Chmod(a.path("marsd.conf"), 0o644))
	must(t, os.Chmod(b.path("marsd.conf"), 0o644))
	a.refuses(Options{Group: "vg0", Notify: []string{"ops@example.org"}}, "mailto:ADDRESS")
	must(t, a.setup(Options{Group: "vg0", Notify: []string{"mailto:root", "/bin/true"}}))

	// A running marsd gets further destinations, wherever the command is interrupted.
	a.failEverywhere(Options{Notify: []string{"mailto:root", hook}, NotifyHeartbeat: ping})
	a.wantNotifies("mailto:root /bin/true " + hook + " " + ping)

	must(t, a.setup(Options{Invite: []string{"hostb"}}))
	join := Options{Group: "vg0", Join: a.token()}
	content, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(join.Join, invitationPrefix))
	must(t, err)
	if strings.Contains(string(content), "hidden") || strings.Contains(string(content), "/bin/true") {
		t.Errorf("the invitation has a URL or a program: %q", content)
	}
	must(t, b.setup(join))
	b.wantNotifies("mailto:root " + hook + " " + ping)
	b.changes = 0
	must(t, b.setup(join))
	if b.changes > 0 {
		t.Errorf("a repetition changes the machine: %q", b.said)
	}

	// A node without a pool gets only the setting.
	a.write("marsd.conf", a.ownSettings())
	must(t, a.setup(Options{Notify: []string{"/bin/false"}}))
	a.wantNotifies("/bin/false ")
}

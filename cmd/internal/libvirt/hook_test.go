package libvirt

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/cluster/admin"
)

func guestWith(source string) *strings.Reader {
	const other = `<interface><source dev='/dev/mars/net'/></interface><disk device='cdrom'/>`
	return strings.NewReader("<domain><name>guest</name><devices>" + other + "<disk>" + source + "</disk></devices></domain>")
}

// TestDisks: the hook acts on exactly the guests with a device or a socket of a resource. The host has no cluster, so it
// refuses these, and lets all others pass.
func TestDisks(t *testing.T) {
	h := Hook{admin.New(admin.Config{Root: t.TempDir(), Node: "hosta"}), "/dev/mars/", "/run/mars", t.TempDir(), t.TempDir()}
	for source, resource := range map[string]string{
		`<source dev='/dev/mars/r0'/>`:       "r0",
		`<source file="/dev//mars/db.wal"/>`: "db",
		`<source protocol='nbd'><host transport='unix' socket='/run/mars/r1.sock'/></source>`: "r1",
		`<source protocol='nbd' name='r0'><host name='hostb'/></source>`:                      "",
		`<source dev='/dev/mars/r0.wal@test'/>`:                                               "",
		`<source dev='/dev/marshal/r0'/>`:                                                     "",
		`<source file='/run/mars/r0.img'/>`:                                                   "",
	} {
		for operation, refusal := range map[string]string{"prepare": " " + resource + " ", "migrate": "cache='none'", "release": " " + resource + " ", "started": ""} {
			err := h.Run(t.Context(), operation, guestWith(source))
			if refuses := resource != "" && refusal != ""; refuses != (err != nil) || (refuses && !strings.Contains(err.Error(), refusal)) {
				t.Errorf("%s with %s: %v", operation, source, err)
			}
		}
	}
	if h.Run(t.Context(), "prepare", strings.NewReader("<domain><dev")) == nil {
		t.Error("a broken definition is accepted")
	}
}

// TestOverlay: a guest is refused if its writes would stay in an overlay above a resource.
func TestOverlay(t *testing.T) {
	const chain = `<source file='/vm/top'/><backingStore><source file='/vm/middle'/><backingStore><source dev='%s'/></backingStore></backingStore>`
	h := Hook{DeviceDir: "/dev/mars", SocketDir: "/run/mars", NoteDir: t.TempDir()}
	for base, refused := range map[string]bool{"/dev/mars/r0": true, "/dev/mars/r0@base": false, "/dev/vg/base": false} {
		err := h.Run(t.Context(), "prepare", guestWith(fmt.Sprintf(chain, base)))
		if refused != (err != nil) || (refused && !strings.Contains(err.Error(), "overlay /vm/top")) {
			t.Errorf("%s: %v", base, err)
		}
	}
}

// TestReadOnlyCache: as in libvirt, a read-only disk migrates with any cache mode.
func TestReadOnlyCache(t *testing.T) {
	h := Hook{DeviceDir: "/dev/mars", SocketDir: "/run/mars", NoteDir: t.TempDir()}
	if err := h.Run(t.Context(), "migrate", guestWith(`<source dev='/dev/mars/r0'/><readonly/>`)); err != nil {
		t.Error(err)
	}
}

// TestIncoming: only the start that belongs to a migration may open the disks beside another host.
func TestIncoming(t *testing.T) {
	h := Hook{DeviceDir: "/dev/mars", SocketDir: "/run/mars", GuestDir: t.TempDir(), NoteDir: filepath.Join(t.TempDir(), "notes")}
	for name, between := range map[string]func() error{
		"live":    func() error { return nil },
		"offline": func() error { return os.WriteFile(filepath.Join(h.GuestDir, "guest.xml"), nil, 0o600) },
		"aborted": func() error {
			return os.Chtimes(filepath.Join(h.NoteDir, "guest"), time.Time{}, time.Now().Add(-noteLife))
		},
	} {
		if err := errors.Join(h.Run(t.Context(), "migrate", guestWith(`<driver cache='none'/><source dev='/dev/mars/r0'/>`)), between()); err != nil {
			t.Fatal(err)
		}
		if other, first, again := h.takeIncoming("other"), h.takeIncoming("guest"), h.takeIncoming("guest"); other || again || first != (name == "live") {
			t.Errorf("%s: the note counts for another guest: %t, once: %t, twice: %t", name, other, first, again)
		}
	}
}

// TestScriptWithoutMarsd: a marsd that cannot start affects no running guest, and none without MARS disks.
func TestScriptWithoutMarsd(t *testing.T) {
	settings := filepath.Join(t.TempDir(), "marsd.conf")
	text, err := os.ReadFile("../../../packaging/libvirt/mars")
	if err != nil {
		t.Fatal(err)
	}
	script := strings.NewReplacer("/usr/sbin/marsd", "/no/marsd", "/etc/mars/marsd.conf", settings).Replace(string(text))
	check := func(source string, ours bool) {
		for _, operation := range []string{"prepare", "migrate", "restore", "release", "reconnect", "started"} {
			cmd := exec.Command("sh", "-c", script, "hook", "guest", operation)
			cmd.Stdin = strings.NewReader("<domain><title>not on /dev/mars/r0</title>\n<source " + source + "/></domain>")
			out, err := cmd.CombinedOutput()
			if fails := ours && operation != "reconnect" && operation != "started"; fails != (err != nil) || fails != (len(out) > 0) {
				t.Errorf("%s with %s: %v, %s", operation, source, err, out)
			}
		}
	}
	check("dev='/dev//mars/r0'", true)
	check("dev='/dev/marshal/r0'", false)
	if err := os.WriteFile(settings, []byte("\ufeff--NBD_DIR: \"/srv/my sockets/\" # ours\r\n#dev-dir = /dev/vg\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check(`socket="/srv/my sockets/r0.sock"`, true)
	check("dev='/dev/vg/r0'", false)
}

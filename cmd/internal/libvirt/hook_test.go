package libvirt

import (
	"strings"
	"testing"

	"mars/cluster/admin"
)

func guestWith(source string) *strings.Reader {
	const other = `<interface><source dev='/dev/mars/net'/></interface><disk device='cdrom'/>`
	return strings.NewReader("<domain><devices>" + other + "<disk>" + source + "</disk></devices></domain>")
}

// TestDisks: the hook acts on exactly the guests with a device or a socket of a resource. The host has no cluster, so it
// refuses these, and lets all others pass.
func TestDisks(t *testing.T) {
	h := Hook{admin.New(admin.Config{Root: t.TempDir(), Node: "hosta"}), "/dev/mars/", "/run/mars"}
	for source, resource := range map[string]string{
		`<source dev='/dev/mars/r0'/>`:       "r0",
		`<source file="/dev//mars/db.wal"/>`: "db",
		`<source protocol='nbd'><host transport='unix' socket='/run/mars/r1.sock'/></source>`: "r1",
		`<source protocol='nbd' name='r0'><host name='hostb'/></source>`:                      "",
		`<source dev='/dev/mars/r0.wal@test'/>`:                                               "",
		`<source dev='/dev/marshal/r0'/>`:                                                     "",
		`<source file='/run/mars/r0.img'/>`:                                                   "",
	} {
		for operation, refusal := range map[string]string{"prepare": " " + resource + " ", "migrate": "live migration", "release": ""} {
			err := h.Run(t.Context(), operation, guestWith(source))
			if refuses := resource != "" && refusal != ""; refuses != (err != nil) || refuses && !strings.Contains(err.Error(), refusal) {
				t.Errorf("%s with %s: %v", operation, source, err)
			}
		}
	}
	if h.Run(t.Context(), "prepare", strings.NewReader("<domain><dev")) == nil {
		t.Error("a broken definition is accepted")
	}
}

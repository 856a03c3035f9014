package services

import (
	"strings"
	"testing"

	"mars/internal/format/schema"
)

func TestWakesServices(t *testing.T) {
	for link, want := range map[string]bool{
		"resource-r0/actual-a/if-on=1": true, "resource-r0/actual-a/if-on=0": false, "resource-r0/actual-b/if-on=1": false, "resource-r0/actual-a/is-primary=1": false,
		"resource-r0/primary": true, "resource-r0/data-a": true, "resource-r0/systemd-want": true, "resource-r0/systemd-start-unit": true,
		"resource-r0/systemd-trigger": false, "resource-r0/userspace/primary": false, "resource-r0/size": false, "ips/primary": false,
	} {
		path, value, _ := strings.Cut(link, "=")
		if got := wakesServices(schema.Find(path), value, "a"); got != want {
			t.Errorf("%s wakes services: %v, want %v", link, got, want)
		}
	}
}

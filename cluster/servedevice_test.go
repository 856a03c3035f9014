package cluster

import (
	"errors"
	"io/fs"
	"testing"

	"mars/transport"
)

// Only another full member gets as far as the resource, which is not open here: no backup node, and no stranger.
func TestServeDeviceNeedsFullMember(t *testing.T) {
	fakeTime(t, func(t *testing.T) {
		a := newTestNodes(t, "a")["a"]
		a.put("resource-r0/data-a", "/d", "ips/ip-b", "10.0.0.2", "ips/ip-c", "10.0.0.3", "todo-global/backup-c", "r0")
		n, err := NewNode(a.cfg)
		if err == nil {
			err = n.openTree()
		}
		if err != nil {
			t.Fatal(err)
		}
		for peer, want := range map[string]error{"a": fs.ErrPermission, "b": transport.ErrBusy, "c": fs.ErrPermission, "d": fs.ErrPermission} {
			if _, err := n.newHandler().ServeDevice(t.Context(), peer, "r0"); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", peer, err, want)
			}
		}
	})
}

package peers

import (
	"strings"
	"testing"
)

func TestOtherAddresses(t *testing.T) {
	for _, c := range []struct{ addr, listens, caller, want string }{
		{"10.0.0.9", "10.0.0.2:7777", "10.0.0.2", "10.0.0.2"},
		{"10.0.0.9", "0.0.0.0:7777", "10.0.0.2", "10.0.0.2"},
		{"10.0.0.9", "0.0.0.0:7900", "10.0.0.2", "10.0.0.2:7900"},
		{"10.0.0.9:7900", "", "10.0.0.2", "10.0.0.2:7900"},
		{"10.0.0.9", "192.168.0.2", "10.0.0.1", "192.168.0.2 10.0.0.1"}, // behind NAT
		{"10.0.0.2", "0.0.0.0", "10.0.0.2", ""},
		{"10.0.0.2", "", "", ""},
		{"nowhere", "", "fe80::1%eth0", "fe80::1%eth0"},
	} {
		if got := strings.Join(otherAddresses(c.addr, c.listens, c.caller), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

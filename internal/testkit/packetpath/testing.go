package packetpath

import (
	"errors"
	"io/fs"
	"testing"

	"mars/internal/testkit/testutil"
)

// ForTest returns a line with cubic and a host at each of the sites, until the test ends. It skips the test on a machine
// that does not allow that.
func ForTest(t testing.TB, sites ...Site) (*Path, []*Host) {
	t.Helper()
	testutil.Program(t, "ip")
	l := New("cubic")
	t.Cleanup(l.Close)
	var hosts []*Host
	for _, site := range sites {
		h, err := l.Add(site)
		if errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) {
			testutil.Skip(t, "a line of packets needs root and /dev/net/tun")
		}
		if err != nil {
			t.Fatal(err)
		}
		hosts = append(hosts, h)
	}
	return l, hosts
}

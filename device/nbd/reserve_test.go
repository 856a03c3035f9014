package nbd

import (
	"testing"

	"mars/internal/sys/nbdclient"
)

// A reserved export continues to serve its clients, and allows their processes to connect again. It refuses others with
// the reason.
func TestReserve(t *testing.T) {
	t.Parallel()
	ts, _ := memServer(t, 1<<20)
	addr := ts.withPort()
	remote := func() error {
		c, err := nbdclient.Dial(testContext(t), nbdclient.Options{Network: "tcp", Address: addr, Export: "disk"})
		if err == nil {
			c.Close()
		}
		return err
	}
	local := ts.rawGo("disk", false)
	ts.Reserve("disk", "hostb is primary")
	inStep(t, local)
	inStep(t, ts.rawGo("disk", false)) // a new connection of the same process
	if err := remote(); err == nil {
		t.Error("a new client could connect to a reserved export")
	}
	ts.Reserve("disk", "")
	check(t, remote())
	ts.Reserve("disk", "hostb is primary")
	check(t, remote())
	ts.Reserve("gone", "") // an unknown export is ignored
}

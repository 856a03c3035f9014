package e2e

import (
	"testing"

	"mars/internal/testkit/testutil"
)

// TestAdviceClients: a rewind refuses the address of a client that marsd has disconnected, and no other one.
func TestAdviceClients(t *testing.T) {
	testutil.Program(t, "qemu-io")
	c, a, _ := advisedPair(t, mib)
	options := a.serveAt(a) + "3"
	a.Adm("wait-resource", "r0", "is-device")
	a.Adm("set-retention", "r0", "1h")
	a.Adm("mark", "r0", "m")
	connect := func() *qemuIO {
		vm := openQemuIO(t, options)
		vm.works(a, "write -f -P 2 0 4k")
		return vm
	}
	connect().quit()
	a.Adm("rewind", "r0", "--to", "m")
	c.mend(t, []trouble{{"rewind under a remote client", func() {
		vm := connect()
		a.restartWithDevice()
		connect().quit() // another program at that address
		a.Adm("rewind", "r0", "--to", "m")
		vm.isRefused(a)
		vm.quit()
		c.verify = func() { connect().quit() }
	}, a, []string{"clients-refused"}}})
}

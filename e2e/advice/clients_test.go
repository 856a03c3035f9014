//go:build e2e

package advice

import (
	"testing"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

// TestAdviceClients: a rewind refuses the address of a client that marsd has disconnected, and no other one.
func TestAdviceClients(t *testing.T) {
	testutil.Program(t, "qemu-io")
	c, a, _ := advisedPair(t, rig.MiB)
	options := a.ServeAt(a) + "3"
	a.Adm("wait-resource", "r0", "is-device")
	a.Adm("set-retention", "r0", "1h")
	a.Adm("mark", "r0", "m")
	connect := func() *rig.QemuIO {
		vm := rig.OpenQemuIO(t, options)
		vm.Works(a, "write -f -P 2 0 4k")
		return vm
	}
	connect().Quit()
	a.Adm("rewind", "r0", "--to", "m")
	repair(t, c, []trouble{{"rewind under a remote client", func() {
		vm := connect()
		a.RestartWithDevice()
		connect().Quit() // another program at that address
		a.Adm("rewind", "r0", "--to", "m")
		vm.IsRefused(a)
		vm.Quit()
		c.Verify = func() { connect().Quit() }
	}, a, []string{"clients-refused"}}})
}

// TestAdviceProcessAfterAdmission: admit-clients does not admit a process that has seen discarded writes. status names
// it when it tries to connect.
func TestAdviceProcessAfterAdmission(t *testing.T) {
	testutil.Program(t, "qemu-io")
	c, a, _ := advisedPair(t, rig.MiB)
	a.Adm("set-retention", "r0", "1h")
	a.Adm("mark", "r0", "m")
	repair(t, c, []trouble{{"rollback under a local client", func() {
		vm := rig.OpenQemuIO(t, "file.server.type=unix,file.reconnect-delay=3,file.server.path="+a.Socket("r0"))
		vm.Works(a, "write -f -P 2 0 4k")
		a.RestartWithDevice()
		a.Adm("admit-clients", "r0")
		a.Adm("rewind", "r0", "--to", "m")
		vm.IsRefused(a)
		c.Cure = vm.Quit
	}, a, []string{"clients-need-restart"}}})
}

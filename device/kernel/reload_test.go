package kernel

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"mars/device/nbd"
	"mars/internal/format/nbdproto"
	"mars/internal/testkit/testutil"
)

const reloadedDevices = 4

// wantUsersFollow gives each second device a user, and then the others instead. look has to find both states.
func wantUsersFollow(t *testing.T, kernel *fakeKernel, look func(), states map[string]func() State) {
	t.Helper()
	for round := range 2 {
		used := make(map[string]bool)
		for name := range states {
			used[name] = int(name[len(name)-1])%2 == round
			kernel.use(name, Users{Swap: used[name]})
		}
		look()
		for name, state := range states {
			if got := state().Users.Swap; got != used[name] {
				t.Errorf("round %d: %s is in use: %v, want %v", round, name, got, used[name])
			}
		}
	}
}

// handedFuseDevice describes a device of an earlier marsd. Its nbdfuse is a child that waits until the test ends.
func handedFuseDevice(t *testing.T, f *Fuse, resource, loop string) []nbd.Handed {
	testutil.Program(t, "cat")
	child := exec.Command("cat")
	if _, err := child.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		child.Process.Kill()
		child.Wait()
	})
	state, err := json.Marshal(handedFuse{Dir: f.dir, Link: f.link(resource), Loop: loop, PID: child.Process.Pid, BlockSize: 4096})
	if err != nil {
		t.Fatal(err)
	}
	return []nbd.Handed{{Kind: nbdproto.HandedFuse, State: string(state)}}
}

// After a reload marsd attaches each device twice: to watch its users, and to serve it. One object stands for both.
func TestFuseReloadKeepsOneObject(t *testing.T) {
	kernel := newFakeKernel(t)
	f, err := OpenFuse(Config{Node: "a", Dir: t.TempDir(), Files: kernel, Look: time.Hour, Log: slog.New(slog.DiscardHandler)}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	states := make(map[string]func() State)
	changes := make([]atomic.Int32, reloadedDevices)
	for i := range reloadedDevices {
		resource := fmt.Sprint("r", i)
		loop := fmt.Sprint("loop-of-test", i) // no device of this machine
		kernel.use(loop, Users{Swap: true})
		waiting := f.Attach(Spec{Resource: resource, Inherited: handedFuseDevice(t, f, resource, loop)})
		waiting.Refresh()
		served := f.Attach(Spec{Resource: resource, Inherited: waiting.HandOver(t.Context()), Changed: func() { changes[i].Add(1) }})
		t.Cleanup(func() { served.HandOver(t.Context()) })
		if served != waiting || !served.State().Users.Swap {
			t.Errorf("%s has a second object, or has forgotten its user: %+v", resource, served.State())
		}
		states[loop] = served.State
	}
	wantUsersFollow(t, kernel, f.Look, states)
	for i := range changes {
		if changes[i].Load() == 0 {
			t.Errorf("the export of r%d has not learnt of the change", i)
		}
	}
}

// A loop device that another program has freed can belong to a new device before the old one notices its loss.
func TestLostFuseDeviceKeepsItsSuccessor(t *testing.T) {
	var devices fuseDevices
	lost, successor := new(FuseDevice), new(FuseDevice)
	devices.add("loop0", lost)
	devices.add("loop0", successor)
	devices.remove("loop0", lost)
	if devices.get("loop0") != successor {
		t.Error("the successor is not searched for users any more")
	}
}

// The next marsd finds several NBD devices in the kernel, and follows the users of each.
func TestReloadFollowsUsersOfNBD(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	attach := func(k *Kernel, resource string, index int) *Device {
		d := k.Attach(Spec{Resource: resource, Size: 8192, Index: index, Serve: w.server.serve})
		t.Cleanup(d.Leave)
		testutil.WaitFor(t, timeout, "the device of "+resource, func() bool { return d.State().Link != "" && d.complete() })
		return d
	}
	for i := range reloadedDevices {
		attach(w.k, fmt.Sprint("r", i), -1).Leave()
	}
	w.server.stop()
	for i := range reloadedDevices {
		w.kernel.kill(i)
	}

	next, err := Open(w.k.cfg)
	if err != nil {
		t.Fatal(err)
	}
	held, err := next.Held(nil)
	if err != nil || len(held) != reloadedDevices {
		t.Fatalf("held %v, %v; want %d devices", held, err, reloadedDevices)
	}
	states := make(map[string]func() State)
	for resource, index := range held {
		states[deviceName(index)] = attach(next, resource, index).State
	}
	wantUsersFollow(t, w.kernel, next.Look, states)
}

// The search also follows the users of inherited ublk devices. Their driver has no fake, so these devices are not served;
// TestUpgrade in vmtest reloads real ones.
func TestReloadFollowsUsersOfUblk(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	states := make(map[string]func() State)
	for i := range reloadedDevices {
		d := &Device{k: w.k, state: State{Index: firstUblk + i}}
		d.driver = w.k.driverFor(d)
		w.k.register(d)
		t.Cleanup(func() { w.k.unregister(d) })
		states[deviceName(firstUblk+i)] = d.State
	}
	wantUsersFollow(t, w.kernel, w.k.Look, states)
}

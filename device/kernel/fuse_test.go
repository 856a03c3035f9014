package kernel

import "testing"

// The connections of nbdfuse outlast its device. Only its process tells them from those of users.
func TestDetachedFuseDeviceNamesItsProcess(t *testing.T) {
	f, err := OpenFuse(Config{Node: "a", Dir: t.TempDir()}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const nbdfuse = 425
	d := f.Attach(Spec{Resource: "r0"})
	d.pid = nbdfuse
	if err := d.Detach(t.Context()); err != nil {
		t.Logf("detach: %v", err) // not each user may unmount
	}
	if got := d.PID(); got != nbdfuse {
		t.Errorf("the process is %d, want %d", got, nbdfuse)
	}
}

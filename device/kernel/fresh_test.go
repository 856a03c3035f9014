package kernel

import (
	"errors"
	"os"
	"testing"

	"mars/internal/testkit/testutil"
)

// The settings that a user has left on a device, and those that its next user needs.
var (
	usedSettings  = map[string]string{"ro": "1", "queue/write_cache": "write through", "queue/iostats": "0", "queue/discard_max_bytes": "0"}
	freshSettings = map[string]string{"ro": "0", "queue/write_cache": "write back", "queue/iostats": "1", "queue/discard_max_bytes": "4096"}
)

func (k *fakeKernel) MakeWritable(device string) error {
	_, release, err := k.Exclusive(device)
	if err != nil {
		return err
	}
	defer release()
	return k.Set(device, "ro", "0")
}

func (w *world) changeSettings() {
	_ = w.kernel.Set("nbd0", "queue/discard_max_hw_bytes", "4608")
	_ = w.kernel.Set("nbd0", "queue/discard_granularity", "4096")
	for attr, value := range usedSettings {
		_ = w.kernel.Set("nbd0", attr, value)
	}
}

func (w *world) wantSettings(when string, want map[string]string) {
	w.t.Helper()
	for attr, value := range want {
		if got := w.kernel.Get("nbd0", attr); got != value {
			w.t.Errorf("%s: %s is %q, want %q", when, attr, got, value)
		}
	}
}

// A new device loses the settings of its number. Its own settings stay over a restart of marsd.
func TestDeviceStartsFresh(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.changeSettings()
	d := w.attach(-1)
	w.await(d)
	w.wantSettings("new device", freshSettings)

	w.changeSettings()
	d.Leave()
	w.kernel.kill(0)
	w.await(w.attach(0))
	w.wantSettings("after a restart", usedSettings)
}

// A device gets no link before its reset, which the next marsd finishes.
func TestResetIsRepeated(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.changeSettings()
	w.kernel.lock("nbd0", true)
	d := w.attach(-1)
	testutil.WaitFor(t, timeout, "the reset fails", func() bool { return errors.Is(d.State().Err, ErrInUse) })
	if _, err := os.Lstat(w.k.Link("r")); err == nil {
		t.Error("the device has a link, but is still read-only")
	}
	d.Leave()
	w.kernel.kill(0)

	w.kernel.lock("nbd0", false)
	w.await(w.attach(0))
	w.wantSettings("after a restart", freshSettings)
}

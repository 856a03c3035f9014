package request

import (
	"errors"
	"syscall"
	"testing"
)

// demanding is an Observer that needs a sync for each write, until one has succeeded.
type demanding struct {
	Registry
	running int
	synced  bool
}

func (o *demanding) BeginWrite() bool {
	o.running++
	return !o.synced
}

func (o *demanding) EndWrite() { o.running-- }

func (o *demanding) BeginSync() func() { return func() { o.synced = true } }

// remoteDisk is a disk whose syncs wait for other nodes.
type remoteDisk struct{ *disk }

func (remoteDisk) SyncNow() (bool, error) { return false, nil }

// An Observer can make the plain writes of other machines wait for a sync, and learns only of syncs that succeed.
func TestObserver(t *testing.T) {
	backend := remoteDisk{&disk{syncs: make(chan func(error), 1)}}
	observer := &demanding{}
	dev := NewDevice(backend)
	dev.Registry = observer
	write := func(u User) *ring {
		r := newRing(dev, mistakes{})
		r.Queue = dev.NewQueueOf(u, r)
		if err := r.write(1, false); err != nil {
			t.Fatal(err)
		}
		return r
	}
	if len(write(User{PID: 1}).answered()) == 0 {
		t.Fatal("the write of a process waits")
	}
	remote := User{Host: "192.0.2.1"}
	for _, result := range []error{syscall.EIO, nil} {
		r := write(remote)
		if len(r.answered()) != 0 {
			t.Fatal("the write is answered before its sync")
		}
		backend.endSync(result)
		if got, ok := r.answered()[1]; !ok || !errors.Is(got, result) {
			t.Fatalf("after a sync with the result %v: answered %v, with %v", result, ok, got)
		}
	}
	if len(write(remote).answered()) == 0 {
		t.Error("the write still waits after a sync has succeeded")
	}
	if observer.running != 0 {
		t.Errorf("%d batches have not ended", observer.running)
	}
}

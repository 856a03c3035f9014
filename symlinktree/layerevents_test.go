package symlinktree

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mars/internal/testkit/eventfs"
)

// A tree on a file layer with events follows another writer without a rescan by time, also through a burst.
func TestWatchWithLayerEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root, opt := t.TempDir(), Options{FS: eventfs.New(), Node: "a", PollInterval: time.Hour, RescanInterval: time.Hour}
		watched, err := Open(root, opt)
		if err != nil {
			t.Fatal(err)
		}
		writer, err := Open(root, opt)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = watched.Watch(ctx) }()
		synctest.Wait()
		for _, links := range []int{1, 2 * maxLayerEvents} {
			path := func(i int) string { return fmt.Sprintf("userspace/link-%d-%d", links, i) }
			for i := range links {
				if err := writer.Set(path(i), "1"); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			for i := range links {
				if value, _ := watched.Get(path(i)); value != "1" {
					t.Fatalf("%s is %q a second after it was written", path(i), value)
				}
			}
		}
	})
}

func TestLayerEventsReportOverflow(t *testing.T) {
	n := newLayerEvents(eventfs.New())
	defer n.Close()
	for range maxLayerEvents {
		n.send("link")
	}
	if len(n.Errors()) != 0 {
		t.Fatal("overflow although the queue has kept all events")
	}
	n.send("link")
	n.send("link")
	if len(n.Errors()) != 1 {
		t.Fatal("lost events are not reported")
	}
}

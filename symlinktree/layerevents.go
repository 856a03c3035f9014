package symlinktree

import (
	"github.com/fsnotify/fsnotify"

	"mars/internal/sys/vfs"
)

// maxLayerEvents is the length of the queue of layerEvents. After an overflow the whole tree is read.
const maxLayerEvents = 256

// layerEvents is the notifier for a file layer that reports its changes itself.
type layerEvents struct {
	events chan fsnotify.Event
	errs   chan error
	stop   func()
}

func newLayerEvents(layer vfs.Notifier) *layerEvents {
	n := &layerEvents{events: make(chan fsnotify.Event, maxLayerEvents), errs: make(chan error, 1)}
	n.stop = layer.Notify(n.send)
	return n
}

// send queues an event. If the queue is full, it reports an overflow, unless one is still waiting to be read.
func (n *layerEvents) send(name string) {
	select {
	case n.events <- fsnotify.Event{Name: name, Op: fsnotify.Create}:
		return
	default:
	}
	select {
	case n.errs <- fsnotify.ErrEventOverflow:
	default:
	}
}

func (n *layerEvents) Events() <-chan fsnotify.Event { return n.events }
func (n *layerEvents) Errors() <-chan error          { return n.errs }

// Add does nothing, because the layer reports the changes of all directories.
func (n *layerEvents) Add(string) error { return nil }

func (n *layerEvents) Close() error {
	n.stop()
	return nil
}

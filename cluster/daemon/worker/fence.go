package worker

import (
	"time"

	"mars/cluster/model/message"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// fenceFlushLimit is how long a fenced primary tries to make its log durable before it reports the fence.
const fenceFlushLimit = 2 * time.Second

// RaiseFence makes the device fail all requests, because the designation with this stamp names another primary. Like
// EndFencedLog and LiftFence it needs no round and no file of the root, and can be called from any goroutine.
func (w *Worker) RaiseFence(order symlinktree.Stamp) {
	w.Log.Warn("this node has lost the primary role, and cannot write its tree: the device gives errors")
	if err := w.Fencing.Fence.Raise(order); err != nil {
		w.Log.Error("cannot store the fence for the next marsd", logkey.Err, err)
	}
	w.Remote.WriterLock.Close()
}

// EndFencedLog makes the answered writes durable if /mars allows that, and tells the peers how far they can fetch.
func (w *Worker) EndFencedLog(order symlinktree.Stamp) {
	defer w.sendFence()
	eng := w.Engine()
	if eng == nil {
		return
	}
	new(wait.CallTimeout).Do(2*fenceFlushLimit, func() {
		flushed := make(chan error, 1)
		eng.Flush(func(err error) { flushed <- err })
		wait.AtMost(fenceFlushLimit, flushed)
		st := eng.Status()
		w.Fencing.Fence.NoteEnd(order, logfile.Position{Log: st.Current, Offset: st.LogDurable})
	})
}

func (w *Worker) sendFence() {
	w.shared.Peers.SayUnwritten(w.messages(), message.KeyFenced, w.Fencing.Fence.State().Message(w.Res, w.Node))
}

// LiftFence lets the device work again after the designation with this stamp.
func (w *Worker) LiftFence(order symlinktree.Stamp) {
	if err := w.Fencing.Fence.Lift(order); err != nil {
		w.Log.Error("cannot remove the file of the fence", logkey.Err, err)
	}
	w.sendFence()
	w.Wake()
}

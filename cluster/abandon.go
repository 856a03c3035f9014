package cluster

import "mars/internal/sys/logkey"

// Abandon makes Run end like a killed process when its context ends: nothing is written back, released or published.
// Call it before the context is cancelled. A simulated power cut uses it, and a node that has to stop because another
// machine runs under its name.
func (n *Node) Abandon() { n.abandoned.Store(true) }

// abandon closes everything that the worker has open, without writing back or publishing anything. It also ends a
// worker that does not stop in time: writes that its disk lacks are in its log.
func (w *worker) abandon() {
	w.device.Cut() // disconnect clients first: they must not get errors of the closing engine
	w.past.Close()
	w.keeper.Close()
	for {
		if eng := w.Engine(); eng != nil {
			eng.Abandon()
		}
		if w.step.name == "" {
			break
		}
		c := <-w.step.ready // it ends soon, because its context has ended
		w.step.name = ""
		if c.apply != nil {
			c.apply()
		}
	}
	w.fetch.Stop()
	w.sync.Stop()
	w.device.Abandon()
	if w.disk.open != nil {
		if err := w.disk.open.Close(); err != nil {
			w.Log.Error("cannot close the disk", logkey.Err, err)
		}
	}
	w.logs.closeChain()
}

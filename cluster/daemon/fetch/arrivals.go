package fetch

import (
	"context"

	"mars/logfile"
	"mars/transport"
)

// arrivalWatcher is an optional ability of a watcher: it also learns of bytes in incomplete frames, and of the end of a
// log.
type arrivalWatcher interface {
	watcher
	Arriving(logfile.Position)
	Completed(logfile.Name)
}

// noteCompleted tells the watcher that a log has arrived, before its last sync.
func (f *Fetcher) noteCompleted(log logfile.Name) {
	if w, ok := f.cfg.Watcher.(arrivalWatcher); ok && w.Active() {
		w.Completed(log)
	}
}

// observeArrivals returns the context for the subscription of a log.
func (f *Fetcher) observeArrivals(ctx context.Context, log logfile.Name) context.Context {
	w, ok := f.cfg.Watcher.(arrivalWatcher)
	if !ok {
		return ctx
	}
	return transport.WithArrivalObserver(ctx, func(offset int64) {
		if w.Active() {
			w.Arriving(logfile.Position{Log: log, Offset: offset})
		}
	})
}

package fetch

import (
	"context"

	"mars/logfile"
	"mars/transport"
)

// noteCompleted tells the watcher that a log has arrived, before its last sync.
func (f *Fetcher) noteCompleted(log logfile.Name) {
	if w := f.cfg.Watcher; w != nil && w.Active() {
		w.Completed(log)
	}
}

// observeArrivals returns the context for the subscription of a log.
func (f *Fetcher) observeArrivals(ctx context.Context, log logfile.Name) context.Context {
	w := f.cfg.Watcher
	if w == nil {
		return ctx
	}
	return transport.WithArrivalObserver(ctx, func(offset int64) {
		if w.Active() {
			w.Arriving(logfile.Position{Log: log, Offset: offset})
		}
	})
}

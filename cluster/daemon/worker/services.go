package worker

import (
	"context"
	"time"

	"mars/internal/sys/logkey"
)

// ServiceRemovalLimit bounds the removal of a service from a node that has left its resource.
const ServiceRemovalLimit = 30 * time.Second

// retireService removes the service after the last round of a membership.
func (w *Worker) retireService() {
	ctx, cancel := context.WithTimeout(context.Background(), ServiceRemovalLimit)
	defer cancel()
	if err := w.service.Retire(ctx); err != nil {
		w.Log.Error("cannot remove the service; the next start of marsd tries again", logkey.Err, err)
	}
}

package poolstore

import (
	"context"
	"testing"
	"testing/synctest"

	"mars/cluster/model/pool"
)

type hangingBackend struct {
	backend
	resume chan struct{}
}

func (h hangingBackend) scan(context.Context, string) (content, error) {
	<-h.resume
	return content{}, nil
}

func TestHangingPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		b := &timed{backend: hangingBackend{resume: resume}, limit: directoryLimit}
		if _, err := b.scan(t.Context(), ""); err == nil || b.remove(t.Context(), pool.Name{}) == nil {
			t.Error("a pool that hangs reports no error")
		}
		close(resume)
		synctest.Wait()
		if _, err := b.scan(t.Context(), ""); err != nil {
			t.Error(err)
		}
	})
}

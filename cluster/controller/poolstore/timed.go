package poolstore

import (
	"context"
	"fmt"
	"time"

	"mars/cluster/model/pool"
	"mars/internal/sys/wait"
)

// directoryLimit is how long a call to a directory pool may take.
const directoryLimit = time.Minute

// timed is a backend whose storage can hang. After a call has passed its limit, the pool is broken until that call
// returns, so no later call can overtake it.
type timed struct {
	backend
	limit time.Duration
	calls wait.CallTimeout
}

func (t *timed) do(f func() error) error {
	var err error
	if !t.calls.Do(t.limit, func() { err = f() }) {
		return fmt.Errorf("its storage has not answered for %v", t.limit)
	}
	return err
}

func (t *timed) scan(ctx context.Context, id string) (content, error) {
	var c content
	if err := t.do(func() (err error) { c, err = t.backend.scan(ctx, id); return err }); err != nil {
		return content{}, err
	}
	return c, nil
}

func (t *timed) setID(id string) error { return t.do(func() error { return t.backend.setID(id) }) }

func (t *timed) activate(ctx context.Context, names []pool.Name) error {
	return t.do(func() error { return t.backend.activate(ctx, names) })
}

func (t *timed) create(ctx context.Context, n pool.Name, size int64) error {
	return t.do(func() error { return t.backend.create(ctx, n, size) })
}

func (t *timed) grow(ctx context.Context, n pool.Name, size int64) error {
	return t.do(func() error { return t.backend.grow(ctx, n, size) })
}

func (t *timed) remove(ctx context.Context, n pool.Name) error {
	return t.do(func() error { return t.backend.remove(ctx, n) })
}

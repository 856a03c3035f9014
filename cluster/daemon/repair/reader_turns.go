package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"mars/internal/sys/wait"
)

// Without an answer for so long, an urgent read asks the next member, too.
const (
	nextAfter     = 500 * time.Millisecond
	heldBackAfter = 5 * time.Second // if that one is paused or delayed, because its lag has to be scanned
)

// question asks one member, and returns the function that uses its answer.
type question func(ctx context.Context, member string) (use func() error, err error)

// askUntilUsed asks the members without a refusal until an answer was used, or none of them is expected back.
func (r *Reader) askUntilUsed(ctx context.Context, refuse refusal, q Request, ask question) error {
	for {
		list, refusals := r.choose(refuse, q)
		again, err := r.askInTurn(ctx, list, ask)
		if err == nil {
			return nil
		}
		err = errors.Join(err, refusals)
		if !again || !r.policy.urgent {
			return err
		}
		if wait.Sleep(ctx, r.cfg.Retry) != nil {
			return err
		}
	}
}

type reply struct {
	member string
	use    func() error
	err    error
}

// askInTurn asks one member after the other. again: one of them may answer soon.
func (r *Reader) askInTurn(ctx context.Context, list []candidate, ask question) (again bool, err error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case r.slots <- struct{}{}:
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	free := sync.OnceFunc(func() { <-r.slots })
	defer free()
	replies := make(chan reply, len(list))
	for open := len(list); open > 0; {
		if len(list) > 0 {
			m := list[0].Host
			list = list[1:]
			wg.Go(func() {
				use, err := ask(ctx, m)
				replies <- reply{m, use, err}
			})
		}
		select {
		case <-r.turnOfNext(list):
		case got := <-replies:
			if got.err != nil {
				again = again || (isTemporary(got.err) && r.cfg.Alive()[got.member])
			} else {
				free() // use can scan logs for long
				got.err = got.use()
			}
			if got.err == nil {
				r.last.Store(got.member)
				return false, nil
			}
			open--
			err = errors.Join(err, fmt.Errorf("%s: %w", got.member, got.err))
		}
	}
	return again, cmp.Or(err, errors.New("no member can be asked"))
}

// turnOfNext returns a channel that tells when to ask the next member, although no answer has come. It is nil unless
// the read is urgent, because the other purposes have one buffer for all members.
func (r *Reader) turnOfNext(waiting []candidate) <-chan time.Time {
	switch {
	case !r.policy.urgent || len(waiting) == 0:
		return nil
	case waiting[0].heldBack:
		return time.After(heldBackAfter)
	}
	return time.After(nextAfter)
}

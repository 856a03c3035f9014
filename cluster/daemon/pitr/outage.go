package pitr

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"time"

	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// outageTimeout is how long a rollback or a transfer that has begun waits for the other member.
const outageTimeout = time.Hour

// outageError is the error of a request that has not reached a member, or whose answer was lost.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// supplier is the member from which a rollback or a transfer gets its data. It is safe for concurrent use.
type supplier struct {
	*Controller
	name    string
	report  func(text string) // tells that the work waits, or continues
	startup time.Duration     // how long the member may refuse after an outage, because its marsd has just started

	mu     sync.Mutex
	since  time.Time // of the outage; zero: there is none
	failed time.Time // of the last outageError
}

// fetch returns an answer of at most limit bytes.
func (s *supplier) fetch(ctx context.Context, values url.Values, limit int) ([]byte, error) {
	answer := bytes.NewBuffer(make([]byte, 0, min(limit, pieceSize)))
	if err := s.askPeer(ctx, s.name, values, LimitedWriter(answer, limit)); err != nil {
		return nil, fmt.Errorf("(%s) %w", s.name, err)
	}
	s.answered()
	return answer.Bytes(), nil
}

// answered ends an outage.
func (s *supplier) answered() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.since.IsZero() {
		s.since = time.Time{}
		s.r.Log.Info("the transfer from the recovery window continues", logkey.Peer, s.name)
		s.report("it continues")
	}
}

// pause implements window.Pause.
func (s *supplier) pause(ctx context.Context, err error) error {
	if err := s.tolerate(err); err != nil {
		return err
	}
	return wait.Sleep(ctx, s.cfg.Poll)
}

// tolerate returns nil if an error belongs to an outage that can still end.
func (s *supplier) tolerate(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, lost := errors.AsType[outageError](err); lost {
		s.failed = time.Now()
	} else if _, refused := errors.AsType[peerError](err); !refused || time.Since(s.failed) >= s.startup {
		return err
	}
	if s.since.IsZero() {
		s.since = time.Now()
		s.r.Log.Warn("the transfer from the recovery window waits for an unreachable member; bring that member or its network back", logkey.Peer, s.name, logkey.Err, err)
	}
	if time.Since(s.since) > outageTimeout {
		return fmt.Errorf("%s has not answered for %v: %w", s.name, outageTimeout, err)
	}
	s.report(fmt.Sprintf("waiting for %s, which does not answer", s.name))
	return nil
}

package daemon

import (
	"context"
	"fmt"
	"time"

	"mars/cluster/daemon/worker"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/transport"
)

// openLog returns a logfile for a peer to read: one that this node has written, or a copy that it has fetched.
func (h *DataPort) openLog(w *worker.Worker, name logfile.Name) (*servedLog, error) {
	chain := w.Chain()
	if chain == nil {
		return nil, fmt.Errorf("%s is not open on %s: %w", w.Res, w.Node, transport.ErrBusy)
	}
	if _, err := chain.Size(name); err != nil {
		return nil, fmt.Errorf("%s on %s: %w", name, w.Node, err)
	}
	return &servedLog{w: w, poll: h.cfg.Poll, chain: chain, name: name}, nil
}

// servedLog keeps peers from fetching bytes that may be discarded later. Until recovery has found the real end of a log
// that this node has written, peers get only the published length, because recovery could cut the rest off. Of a
// fetched copy they get only the part that this node vouches for (fetch.Copies).
type servedLog struct {
	w     *worker.Worker
	poll  time.Duration
	chain *logfile.Chain
	name  logfile.Name
}

func (s *servedLog) ReadAt(p []byte, off int64) (int, error) { return s.chain.ReadAt(s.name, p, off) }

// lend returns up to n bytes from off on if they are in memory. They are valid until done is called.
func (s *servedLog) lend(off int64, n int) (p []byte, done func()) {
	loan := s.chain.Tail().Lend(s.name, off, n)
	return loan.Bytes, loan.Return
}

func (s *servedLog) Wait(ctx context.Context, beyond int64) (int64, bool, error) {
	for s.name.Host != s.w.Node || !s.w.LogsRecovered() {
		size, err := s.chain.Durable(s.name)
		limit, preliminary := s.limit(size)
		if !preliminary {
			break
		}
		if err != nil || limit > beyond || beyond < 0 {
			return limit, false, err
		}
		if err := wait.Sleep(ctx, s.poll); err != nil {
			return 0, false, err
		}
	}
	return s.chain.Wait(ctx, s.name, beyond)
}

// limit returns how many of the size bytes may be shown. preliminary: more can be shown later although the file does
// not grow.
func (s *servedLog) limit(size int64) (limit int64, preliminary bool) {
	if s.name.Host != s.w.Node {
		limit = s.w.Fetcher.Copies.Vouched(s.name, size)
		return limit, limit < size
	}
	return min(s.published(), size), !s.w.LogsRecovered()
}

// published returns the length in this node's version link of the log.
func (s *servedLog) published() int64 {
	if l, ok := schema.Version.Of(s.w.Res, s.name.Seq, s.w.Node).Lookup(s.w.Links()); ok && plan.LogNameOf(l) == s.name {
		return l.Pos
	}
	return 0
}

func (s *servedLog) Close() error { return nil }

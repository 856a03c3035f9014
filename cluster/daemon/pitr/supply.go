package pitr

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"time"

	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
)

// The source of a rollback answers many short requests: for a part of the list of changes, or for the data of some
// ranges.

// Parameters of these requests.
const (
	fromKey   = "from"   // the offset at which the list begins
	rangesKey = "ranges" // pairs of offset and length, as JSON
)

// maxRanges is how many ranges a request can have. Together they have at most pieceSize bytes.
const maxRanges = pieceSize / blockSize

// supply keeps the recovery point of a rollback open between the requests, because opening it reads the retained log.
type supply struct {
	*Controller
	turn chan struct{}    // has a value while a goroutine uses open
	open *openPointInTime // nil: none
}

type openPointInTime struct {
	query   query
	snap    *snapshot.Snapshot
	leftOut extent.Ranges
	asked   time.Time
}

// pointInTime returns the recovery point for the query of a running rollback.
func (s *supply) pointInTime(ctx context.Context, q query) (*openPointInTime, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if s.open == nil || s.open.query != q {
		s.drop()
		snap, err := s.openSource(ctx, q)
		if err != nil {
			return nil, err
		}
		s.open = &openPointInTime{query: q, snap: snap}
		s.open.leftOut, err = s.leftOut(ctx, snap, q.Force)
		if err != nil {
			s.drop()
			return nil, err
		}
		if m := s.open; !s.spawn(func() { s.expire(m) }) {
			s.drop()
			return nil, snapshot.ErrDetached
		}
	}
	s.open.asked = time.Now()
	return s.open, nil
}

// expire closes the open recovery point when its rollback has finished, or the primary has abandoned it.
func (s *supply) expire(m *openPointInTime) {
	for open := true; open; {
		closing := wait.Sleep(s.ctx, s.cfg.Poll/minPause) != nil
		if !wait.TrySend(s.turn) {
			open = !closing // a temporary snapshot ends with its store
			continue
		}
		rewind := s.store.Rewinding()
		if s.open == m && (closing || rewind == nil || rewind.Info().Token != m.query.Token || time.Since(m.asked) > outageTimeout) {
			s.drop()
		}
		open = s.open == m
		<-s.turn
	}
}

// drop deletes the snapshot of the open recovery point. The caller has the turn.
func (s *supply) drop() {
	if s.open == nil {
		return
	}
	if err := s.cfg.Store.Delete(s.open.snap.Info().Name); err != nil {
		s.r.Log.Error("cannot delete the snapshot of a rollback", logkey.Err, err)
	}
	s.open = nil
}

// serveList answers a request with fromKey.
func (s *supply) serveList(ctx context.Context, q query, text string, w io.Writer) error {
	from, err := strconv.ParseUint(text, 10, 62)
	if err != nil {
		return err
	}
	m, err := s.pointInTime(ctx, q)
	if err != nil {
		return err
	}
	eng, err := s.engine()
	if err != nil {
		return err
	}
	return sendList(ctx, m, eng.Layout(), int64(from), w)
}

// serveRanges answers a request with rangesKey.
func (s *supply) serveRanges(ctx context.Context, q query, text string, w io.Writer) error {
	frames, err := parseRanges(text)
	if err != nil {
		return err
	}
	m, err := s.pointInTime(ctx, q)
	if err != nil {
		return err
	}
	answer := make([]byte, 0, pieceSize)
	r := nearReader{read: s.readerOf(ctx, m.snap), take: func(_ frame, data []byte) error { answer = append(answer, data...); return nil }}
	for _, f := range frames {
		if err := r.add(f); err != nil {
			return err
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	_, err = w.Write(answer)
	return err
}

// parseRanges decodes the value of rangesKey.
func parseRanges(text string) (frames []frame, err error) {
	var ranges [][2]int64
	if err := json.Unmarshal([]byte(text), &ranges); err != nil {
		return nil, err
	}
	end, left := int64(0), int64(pieceSize)
	for _, r := range ranges {
		off, length := r[0], r[1]
		ascends := off >= end && off <= 1<<62
		fits := length > 0 && length <= left
		if !ascends || !fits || len(frames) == maxRanges {
			return nil, fmt.Errorf("a request has up to %d ascending ranges of at most %d bytes together", maxRanges, pieceSize)
		}
		end = off + length
		left -= length
		frames = append(frames, frame{kindData, off, length})
	}
	return frames, nil
}

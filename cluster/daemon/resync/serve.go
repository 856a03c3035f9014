package resync

import (
	"context"
	"fmt"
	"time"

	"mars/device"
	"mars/internal/format/blockquery"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/transport"
)

// These methods answer requests of other members. They can be called from any goroutine.

// AnswerQuery appends the answer to a query about the device of this node, which must be primary.
func (s *Syncer) AnswerQuery(ctx context.Context, q blockquery.SyncQuery, dst []byte) (answer []byte, pos transport.Position, err error) {
	pos, err = s.queryPrimary(func(eng *device.Engine) (end logfile.Position, err error) {
		answer, end, err = eng.AnswerQuery(ctx, q, dst)
		return end, err
	})
	return answer, pos, err
}

// ReadRange reads from the device of this node, which must be primary.
func (s *Syncer) ReadRange(ctx context.Context, p []byte, off int64) (transport.Position, error) {
	return s.queryPrimary(func(eng *device.Engine) (logfile.Position, error) { return eng.ReadStable(ctx, p, off) })
}

// queryPrimary calls query with the engine of this node, which must be primary.
func (s *Syncer) queryPrimary(query func(*device.Engine) (logfile.Position, error)) (transport.Position, error) {
	eng := s.r.Engine()
	if eng == nil {
		return transport.Position{}, fmt.Errorf("resource %s is not attached on %s", s.res, s.node)
	}
	end, err := query(eng)
	if err != nil {
		return transport.Position{}, err
	}
	if eng.Status().Mode != device.Logging { // its disk may be in any state
		return transport.Position{}, fmt.Errorf("%s does not write %s now", s.node, s.res)
	}
	// The zeroes of a new hole are valid only from the log with which the removal is published.
	if l := eng.Layout(); !l.IsPlain() && !l.Reads(schema.Layout.Of(s.res).Get(s.r.Links())) {
		return transport.Position{}, fmt.Errorf("%s is changing the volumes of %s", s.node, s.res)
	}
	return transport.Position{Log: end.Log.String(), Offset: end.Offset}, nil
}

// Zeros returns how many bytes from off on, at most length, are known to be zero on the primary's device.
func (s *Syncer) Zeros(ctx context.Context, off, length int64) (n int64, pos transport.Position, err error) {
	pos, err = s.queryPrimary(func(eng *device.Engine) (end logfile.Position, err error) {
		n, end, err = eng.ZerosStable(ctx, off, length)
		return end, err
	})
	return n, pos, err
}

// replicaTimeout limits how long a read waits until the replica has replayed enough.
const replicaTimeout = 5 * time.Second

// ReadReplica reads from a consistent replica that has replayed everything up to since. Other members use it for parts
// that the primary cannot read, and neighbours for their resyncs. If since is zero, the replica need not be consistent.
func (s *Syncer) ReadReplica(ctx context.Context, p []byte, off int64, since logfile.Position) (transport.Position, error) {
	in := s.r.MemberState()
	eng := s.r.Engine()
	hasContent := in.Consistent() || since.Log.IsZero()
	if eng == nil || !hasContent {
		return transport.Position{}, fmt.Errorf("%s has no consistent replica of %s", s.node, s.res)
	}
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	end, err := eng.ReadReplica(ctx, p, off, since)
	return transport.Position{Log: end.Log.String(), Offset: end.Offset}, err
}

// Digests returns the digests of the chunks in a range of the primary's device. The transport limits the range.
func (s *Syncer) Digests(ctx context.Context, key []byte, off, length, chunk int64) ([][32]byte, transport.Position, error) {
	var sums [][32]byte
	var pos transport.Position
	buf := make([]byte, min(chunk, length))
	for length > 0 {
		p := buf[:min(chunk, length)]
		zeros, end, err := s.Zeros(ctx, off, int64(len(p)))
		if err != nil {
			return nil, end, err
		}
		pos = end
		var sum [32]byte // the digest of zeroes
		if zeros < int64(len(p)) {
			if pos, err = s.ReadRange(ctx, p, off); err == nil {
				sum, err = device.ChunkSum(key, p)
			}
		}
		if err != nil {
			return nil, pos, err
		}
		sums = append(sums, sum)
		off += int64(len(p))
		length -= int64(len(p))
	}
	return sums, pos, nil
}

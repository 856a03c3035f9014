package resync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"mars/cluster/daemon/repair"
	"mars/internal/format/blockquery"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/transport"
)

// source reads the device of the primary through its engine. It reads parts that the disk of the primary cannot read
// from another member.
type source struct {
	s       *Syncer
	primary *peer
	others  *repair.Reader
	noZeros bool          // the primary does not know this request
	reading atomic.Int64  // bytes of the reads that run
	arrived *atomic.Int64 // counts the bytes of answers

	mu         sync.Mutex
	unreadable map[int64]bool // by unreadableUnit. Not requested again: each bad sector can take a minute
}

func (s *Syncer) newSource(primary *peer, arrived *atomic.Int64) *source {
	cfg := s.readerConfig()
	cfg.Primary = primary.name
	others := repair.NewReader(repair.ForResync, cfg)
	return &source{s: s, primary: primary, others: others, arrived: arrived, unreadable: make(map[int64]bool)}
}

func (s *Syncer) readerConfig() repair.ReaderConfig {
	return repair.ReaderConfig{Node: s.node, Res: s.res, Links: s.r.Links, Peer: s.cfg.Peer, Alive: s.cfg.Alive, Retry: s.cfg.RetryMin}
}

// unreadableUnit is the size of the parts that are not requested from the primary again after a read error, in bytes.
const unreadableUnit = 1 << 20

// isUnreadable reports whether the primary could not read a part of this range before.
func (s *source) isUnreadable(off, length int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := off / unreadableUnit; len(s.unreadable) > 0 && at*unreadableUnit < off+length; at++ {
		if s.unreadable[at] {
			return true
		}
	}
	return false
}

// markUnreadable records that the primary cannot read a range.
func (s *source) markUnreadable(off, length int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for at := off / unreadableUnit; at*unreadableUnit < off+length; at++ {
		if !s.unreadable[at] {
			s.s.log.Warn("the primary cannot read a part of its disk, another member is asked",
				logkey.Peer, s.primary.name, "offset", at*unreadableUnit, logkey.Err, err)
		}
		s.unreadable[at] = true
	}
}

// isReadError reports whether a peer could not read its disk.
func isReadError(err error) bool {
	_, isRemote := errors.AsType[*transport.RemoteError](err)
	return isRemote && errors.Is(err, syscall.EIO)
}

// Read reads a range of the device.
func (s *source) Read(ctx context.Context, off int64, p []byte) (logfile.Position, error) {
	length := int64(len(p))
	defer s.reading.Add(-length)
	if err := s.s.checkRoom(s.reading.Add(length)); err != nil {
		return logfile.Position{}, err
	}
	if !s.isUnreadable(off, length) {
		pos, err := s.primary.client.ReadRange(ctx, string(s.s.res), off, p)
		if err == nil {
			return Position(pos)
		}
		if !isReadError(err) {
			return logfile.Position{}, err
		}
		s.markUnreadable(off, length, err)
	}
	return s.readFromReplica(ctx, off, p)
}

// Zeros returns how many bytes from off on are known to be zero. A primary that cannot tell is not asked again.
func (s *source) Zeros(ctx context.Context, off, length int64) (int64, logfile.Position, error) {
	if s.noZeros {
		return 0, logfile.Position{}, nil
	}
	n, pos, err := s.primary.client.Zeros(ctx, string(s.s.res), off, length)
	if err != nil {
		s.noZeros = errors.Is(err, fs.ErrNotExist) || errors.Is(err, transport.ErrRefused)
		return 0, logfile.Position{}, err
	}
	end, err := Position(pos)
	return n, end, err
}

// Digests returns the digests of a range. If the primary cannot read all of it, each unit is requested on its own.
func (s *source) Digests(ctx context.Context, key []byte, off, length, chunk int64) (sums [][32]byte, end logfile.Position, err error) {
	unit := max(unreadableUnit/chunk, 1) * chunk
	if !s.isUnreadable(off, length) {
		sums, pos, err := s.primary.client.Digests(ctx, string(s.s.res), key, off, length, chunk)
		if err == nil {
			end, err = Position(pos)
			return sums, end, err
		}
		if !isReadError(err) {
			return nil, end, err
		}
		if length <= unit {
			s.markUnreadable(off, length, err)
		}
	}
	if length <= unit {
		p := make([]byte, length)
		if end, err = s.readFromReplica(ctx, off, p); err != nil {
			return nil, end, err
		}
		all, err := blockquery.AppendSums(nil, key, p, chunk)
		for sum := range slices.Chunk(all, blockquery.SumLen) {
			sums = append(sums, blockquery.Sum(sum))
		}
		return sums, end, err
	}
	for at := off; at < off+length; at += unit {
		sum, pos, err := s.Digests(ctx, key, at, min(unit, off+length-at), chunk)
		if err != nil {
			return nil, end, err
		}
		sums = append(sums, sum...)
		if pos.Passed(end) {
			end = pos
		}
	}
	return sums, end, nil
}

// readFromReplica reads from a consistent member that has replayed everything that this node has, so that its data is
// not older than the data here.
func (s *source) readFromReplica(ctx context.Context, off int64, p []byte) (logfile.Position, error) {
	eng := s.s.r.Engine()
	if eng == nil {
		return logfile.Position{}, fmt.Errorf("the disk of %s was closed", s.s.res)
	}
	var end logfile.Position
	err := s.others.Read(ctx, repair.Fill(p, off, eng.Status().IngestEnd), func(a repair.Answer) error {
		end = a.End
		return nil
	})
	if err != nil {
		return end, fmt.Errorf("the disk of %s cannot be read at %d, and no other member has a healthy replica: %w", s.primary.name, off, err)
	}
	return end, nil
}

// Position converts a position from a message.
func Position(p transport.Position) (logfile.Position, error) {
	name, err := logfile.ParseName(p.Log)
	return logfile.Position{Log: name, Offset: p.Offset}, err
}

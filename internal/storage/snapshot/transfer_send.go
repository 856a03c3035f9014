package snapshot

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"mars/internal/format/schema"
	"mars/internal/storage/timeline"
)

// AnswerTransfer answers one request of Receiver.Run. The caller calls EndTransfer when no further one can come.
func AnswerTransfer(ctx context.Context, s *Store, text string) ([]byte, error) {
	var r request
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return nil, err
	}
	if r.Kind == askOffer {
		return s.offer()
	}
	if err := r.check(); err != nil {
		return nil, err
	}
	if err := s.checkToken(r.Token); err != nil {
		return nil, err
	}
	answer, err := s.answer(ctx, r)
	return answer, errors.Join(err, s.checkToken(r.Token))
}

// check returns an error if the ranges of a request are beyond the limits.
func (r request) check() error {
	limit := int64(maxAnswer)
	switch r.Kind {
	case askDigests:
		limit = digestWindow
	case askRegions:
		limit = 1 << 62 / maxRanges
	}
	wrong := func(x byteRange) bool { return x[0] < 0 || x[0] > 1<<62 || x[1] <= 0 || x[1] > limit }
	if len(r.Ranges) == 0 || len(r.Ranges) > maxRanges || slices.ContainsFunc(r.Ranges, wrong) || totalLength(r.Ranges) > limit {
		return fmt.Errorf("a request has 1 to %d ranges of at most %d bytes together", maxRanges, limit)
	}
	return nil
}

// checkToken returns an error unless the deltas have been kept unchanged since the offer with that token.
func (s *Store) checkToken(token string) error {
	if snap := s.Get(transferName); snap == nil || snap.Info().Token != token || snap.Info().Ended != "" {
		return errChanged
	}
	return nil
}

// offer begins a transfer. A Store without a disk still lists its snapshots, so that a receiver can tell that it has all.
func (s *Store) offer() ([]byte, error) {
	scratch, err := s.scratchDigests()
	if err := errors.Join(err, EndTransfer(s)); err != nil {
		return nil, err
	}
	s.change.Lock()
	defer s.change.Unlock()
	o := offer{Now: s.window.expiryTime(), Scratch: scratch, Lengths: make(map[string]int64), Regions: schema.TransferRegions}
	if n := len(s.deltas); n > 0 {
		// Writeback can be in the middle of a cycle. The older deltas have all blocks that it is writing.
		info := Info{Spec: TransferSpec, At: s.position.published.start(), Time: s.cfg.Now(), Size: s.deltas[n-1].Size}
		info.Token = rand.Text()
		if err := s.take(s.newSnapshot(info)); err != nil {
			o.Problem = err.Error()
		} else {
			o.Token = info.Token
		}
	}
	for name, f := range s.blockFiles() {
		o.Lengths[name] = f.length()
	}
	o.catalog = s.catalog()
	return json.Marshal(o)
}

// blockFiles returns the deltas and scratch files by name. change or view is held.
func (s *Store) blockFiles() map[string]*blockFile {
	files := make(map[string]*blockFile)
	for _, p := range s.deltas {
		files[filepath.Base(p.file.path)] = p.file
	}
	for _, snap := range s.live() {
		if snap.scratch != nil {
			files[filepath.Base(snap.scratch.file.path)] = snap.scratch.file
		}
	}
	return files
}

func (s *Store) answer(ctx context.Context, r request) (answer []byte, err error) {
	switch r.Kind {
	case askDigests:
		answer, _, err = s.digestsAt(ctx, r.ID, r.Ranges)
		return answer, err
	case askRegions:
		regions, err := s.regionsAt(ctx, r.ID, r.Ranges[0])
		if err != nil {
			return nil, err
		}
		return json.Marshal(regions)
	case askBlocks:
		return s.blocksAt(r.ID, r.Ranges)
	case askLog:
		return s.readSegment(r.ID, r.Ranges[0])
	}
	return s.readBlockFile(r)
}

// readBlockFile returns ranges of a delta or of scratch space. It holds no lock while it reads.
func (s *Store) readBlockFile(r request) (answer []byte, err error) {
	find := func() *blockFile {
		s.view.RLock()
		defer s.view.RUnlock()
		return s.blockFiles()[fileName(r.ID, r.Kind)]
	}
	f := find()
	if f == nil {
		return nil, errChanged
	}
	answer, err = f.readRanges(r.Ranges)
	if find() == nil {
		return nil, errChanged
	}
	return answer, err
}

// readSegment returns a range of the log from a segment. It returns less at the end of the file.
func (s *Store) readSegment(id uint64, r byteRange) ([]byte, error) {
	s.change.Lock()
	c := s.catalog()
	s.change.Unlock()
	seg, found := c.segments()[id]
	if !found {
		return nil, errChanged
	}
	f, err := s.window.files().Open(seg, os.O_RDONLY)
	if err != nil {
		s.window.handleDamage(err)
		return nil, err
	}
	p := make([]byte, r[1])
	n, err := f.ReadAt(p, r[0])
	if err == io.EOF {
		err = nil
	}
	return p[:n], errors.Join(err, f.Close())
}

// segments returns the longest use of each retained log, by ID.
func (c *catalog) segments() map[uint64]timeline.Segment {
	longest := make(map[uint64]timeline.Segment)
	for _, r := range c.Snapshots {
		for _, seg := range r.Log {
			if seg.ID != 0 && seg.End >= longest[seg.ID].End {
				longest[seg.ID] = seg
			}
		}
	}
	return longest
}

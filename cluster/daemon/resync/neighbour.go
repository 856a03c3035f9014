package resync

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/replica"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/blockquery"
	"mars/internal/storage/extent"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
)

// siteSource saves WAN bandwidth: it reads blocks from neighbours, the members at the site of this node, instead of
// from the primary. It accepts a block only if its digest equals the one that the primary reports, so each answer is
// one that the primary could have given.
type siteSource struct {
	querySource
	key        []byte // of the digests; no neighbour gets it
	sizes      device.SyncSizes
	timeout    time.Duration // for a neighbour that makes no progress
	neighbours *repair.Reader

	choosing  sync.Mutex
	suppliers []plan.Supplier
	chosen    time.Time // when suppliers was read
	pace      plan.RelayPace
}

var errNoProgress = errors.New("its own resync makes no progress")

func newSiteSource(primary querySource) *siteSource {
	cfg := primary.s.cfg
	s := &siteSource{
		querySource: primary,
		key:         make([]byte, blockquery.KeyLen),
		sizes:       device.SyncSizes{Chunk: cmp.Or(cfg.Sizes.Chunk, blockquery.MaxSyncAnswer), Fine: cmp.Or(cfg.Sizes.Fine, device.DefaultGranule)},
		timeout:     replica.StallRetries * cfg.RetryMax,
	}
	reader := s.s.readerConfig()
	reader.Timeout = s.timeout
	reader.Excluded = func(neighbour string, err error) {
		s.s.log.Warn("the resync goes on without a member at this site", logkey.Peer, neighbour, logkey.Err, err)
	}
	s.neighbours = repair.NewReader(repair.ForNeighbour, reader)
	s.pace.Unit = s.timeout / plan.RelayTrial
	rand.Read(s.key)
	return s
}

// Ask implements blockquery.SyncSource.
func (s *siteSource) Ask(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, logfile.Position, error) {
	if q.Kind != blockquery.Read || len(s.usableSuppliers()) == 0 {
		return s.querySource.Ask(ctx, q, dst)
	}
	s.beginRead()
	answer, end, err := s.readBlocks(ctx, q, dst)
	s.endRead(max(0, len(answer)-len(dst)))
	return answer, end, err
}

func (s *siteSource) beginRead() {
	s.choosing.Lock()
	defer s.choosing.Unlock()
	s.pace.Begin(time.Now())
}

func (s *siteSource) endRead(length int) {
	s.choosing.Lock()
	defer s.choosing.Unlock()
	s.pace.End(time.Now(), int64(length))
}

func (s *siteSource) prefersPrimary() bool {
	s.choosing.Lock()
	defer s.choosing.Unlock()
	return s.pace.PrefersPrimary(time.Now())
}

// readBlocks answers a query for content from a neighbour, or else from the primary.
func (s *siteSource) readBlocks(ctx context.Context, q blockquery.SyncQuery, dst []byte) ([]byte, logfile.Position, error) {
	from, found := s.awaitSupplier(ctx, q.Ranges)
	if !found {
		return s.querySource.Ask(ctx, q, dst)
	}
	length := q.Ranges.Bytes()
	answer := slices.Grow(dst, int(length))[:len(dst)+int(length)]
	data := answer[len(dst):]
	if err := s.readSupplier(ctx, from, q.Ranges, data); err != nil {
		return s.querySource.Ask(ctx, q, dst)
	}
	defer s.reading.Add(-length)
	if err := s.s.checkRoom(s.reading.Add(length)); err != nil {
		return dst, logfile.Position{}, err
	}
	end, err := s.correct(ctx, q.Ranges, data)
	if err != nil {
		return dst, end, err // the caller writes the part of an answer that comes with an error
	}
	return answer, end, nil
}

// awaitSupplier returns a neighbour that has the ranges. It waits for a neighbour that is about to get them. For small
// ranges that has to be one with a similar resync: this disk probably lacks much less than the disk of any other. It
// returns none while the measured pace favours the primary.
func (s *siteSource) awaitSupplier(ctx context.Context, ranges extent.Ranges) (from plan.Supplier, found bool) {
	end := ranges[len(ranges)-1].End()
	isLarge := ranges.Bytes() >= s.sizes.Chunk/2
	var leader plan.Supplier
	var advanced time.Time
	for !s.prefersPrimary() {
		list := s.usableSuppliers()
		if len(list) > 0 && list[0].Synced >= end {
			return list[0], true
		}
		i := slices.IndexFunc(list, func(m plan.Supplier) bool { return m.Leads && (m.Alike || isLarge) })
		if i < 0 {
			return from, false
		}
		if list[i] != leader {
			leader = list[i]
			advanced = time.Now()
		} else if time.Since(advanced) >= s.timeout {
			s.neighbours.Exclude(leader.Name, errNoProgress)
		}
		if wait.Sleep(ctx, s.s.cfg.Publish) != nil {
			return from, false
		}
	}
	return from, false
}

// usableSuppliers returns the choice of package plan, without the neighbours that have failed recently.
func (s *siteSource) usableSuppliers() []plan.Supplier {
	s.choosing.Lock()
	defer s.choosing.Unlock()
	if time.Since(s.chosen) >= s.s.cfg.Publish {
		s.suppliers = plan.Suppliers(s.s.r.Links(), s.s.res, s.s.node, s.primary.name, s.s.cfg.Alive())
		s.chosen = time.Now()
	}
	return slices.DeleteFunc(slices.Clone(s.suppliers), func(m plan.Supplier) bool { return s.neighbours.Failure(m.Name) != nil })
}

// readSupplier fills data with the ranges as a neighbour has them. It does not wait for the replay of that neighbour.
func (s *siteSource) readSupplier(ctx context.Context, from plan.Supplier, ranges extent.Ranges, data []byte) error {
	for _, r := range ranges {
		if err := s.neighbours.ReadFrom(ctx, from.Name, repair.Fill(data[:r.Len], r.Off, logfile.Position{})); err != nil {
			return err
		}
		s.arrived.Add(r.Len)
		data = data[r.Len:]
	}
	return nil
}

// correct replaces the pieces of data that differ from the device of the primary. It returns the end of the primary's
// log after its last read.
func (s *siteSource) correct(ctx context.Context, ranges extent.Ranges, data []byte) (logfile.Position, error) {
	q := blockquery.SyncQuery{Kind: blockquery.Digests, Ranges: ranges, Piece: s.sizes.Fine, Key: s.key}
	sums, end, err := s.querySource.Ask(ctx, q, nil)
	if err != nil {
		return end, err
	}
	differ, places, err := differingPieces(q, sums, data)
	if err != nil || len(differ) == 0 {
		return end, err
	}
	right, readEnd, err := s.querySource.Ask(ctx, blockquery.SyncQuery{Kind: blockquery.Read, Ranges: differ}, nil)
	if err != nil {
		return end, err
	}
	if int64(len(right)) != differ.Bytes() {
		return end, fmt.Errorf("source sent %d bytes instead of %d", len(right), differ.Bytes())
	}
	for _, place := range places {
		copy(place, right)
		right = right[len(place):]
	}
	if extent.After(readEnd, end) {
		end = readEnd
	}
	return end, nil
}

// differingPieces compares data with the answer to a query for digests. It returns the pieces that differ, as ranges of
// the device and as parts of data.
func differingPieces(q blockquery.SyncQuery, sums, data []byte) (differ extent.Ranges, places [][]byte, err error) {
	if int64(len(sums)) != q.Pieces()*blockquery.SumLen {
		return nil, nil, fmt.Errorf("source sent %d digests for %d pieces", len(sums)/blockquery.SumLen, q.Pieces())
	}
	for piece := range q.Ranges.Pieces(q.Piece) {
		place := data[:piece.Len]
		sum, err := blockquery.AppendSums(nil, q.Key, place, q.Piece)
		if err != nil {
			return nil, nil, err
		}
		if !bytes.HasPrefix(sums, sum) {
			differ.Add(piece)
			places = append(places, place)
		}
		data = data[piece.Len:]
		sums = sums[blockquery.SumLen:]
	}
	return differ, places, nil
}

package pitr

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/url"
	"slices"

	"mars/cluster/model/job"
	"mars/internal/storage/extent"
	"mars/internal/storage/snapshot"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// The retained log has checksums and does not come from the disk. So it tells which content is right: for a repair
// without a majority, and for the source of a rollback.

// writesKey is the parameter with the ranges whose last writes a primary asks for.
const writesKey = "writes"

// Limits of that question.
const (
	maxAskedRanges = 128
	maxSumsAnswer  = 48 * logfile.MaxLastWrite / logfile.LastWriteSectorSize
)

// KeptWrites returns the last writes to ranges from the retained log of a member, when that has reached a position.
func (p *Controller) KeptWrites(ctx context.Context, member string, ranges []extent.Range, since logfile.Position) (logfile.SectorSums, error) {
	if member == p.r.Node {
		return p.keptWrites(ctx, ranges, since)
	}
	var sums logfile.SectorSums
	for part := range slices.Chunk(ranges, maxAskedRanges) {
		var answer bytes.Buffer
		text, _ := json.Marshal(part) // it has only numbers
		err := p.askPeer(ctx, member, url.Values{writesKey: {string(text)}, "since": {since.String()}}, LimitedWriter(&answer, maxSumsAnswer))
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(answer.Bytes(), &sums); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// serveWrites answers KeptWrites.
func (p *Controller) serveWrites(ctx context.Context, text string, since logfile.Position, w io.Writer) error {
	var ranges []extent.Range
	if err := json.Unmarshal([]byte(text), &ranges); err != nil {
		return err
	}
	left := int64(logfile.MaxLastWrite)
	for _, r := range ranges {
		left -= r.Len
		if r.Len <= 0 || left < 0 {
			return fmt.Errorf("the ranges have more than %d bytes", logfile.MaxLastWrite)
		}
	}
	sums, err := p.keptWrites(ctx, ranges, since)
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(sums)
}

func (p *Controller) keptWrites(ctx context.Context, ranges []extent.Range, since logfile.Position) (logfile.SectorSums, error) {
	if err := p.reach(ctx, query{Since: since}); err != nil {
		return nil, err
	}
	line, sums := p.store.Timeline(), make(logfile.SectorSums)
	if !line.Growing() {
		return nil, errors.New("the retained log does not reach the current position")
	}
	return sums, line.Records(ctx, line.Points[len(line.Points)-1].End(), math.MaxInt64, sums.Collector(ranges))
}

// checkedLog is how many bytes of log a rollback checks before its recovery point. The device is closed meanwhile.
const checkedLog = 2 << 30

// checkByLog returns an error if ranges of the snapshot of a recovery point lack their last write in the retained log.
func (p *Controller) checkByLog(ctx context.Context, snap *snapshot.Snapshot, ranges []extent.Range) error {
	line := p.store.Timeline()
	place, kept := line.Cut(snap.Info().At)
	if !kept || len(ranges) == 0 {
		return nil
	}
	const group = 64 * logfile.LastWriteSectorSize
	wrong := make(map[int64]uint64) // a bit for each sector, by the offset of its group
	block := make([]byte, blockSize)
	blockOff := int64(-1)
	unread := error(nil)
	read := p.readerOf(ctx, snap)
	compare := func(off int64, content []byte) {
		if start := off - off%blockSize; start != blockOff {
			blockOff = start
			unread = read(block[:min(blockSize, snap.Size()-start)], start)
		}
		key := off - off%group
		bit := uint64(1) << (off % group / logfile.LastWriteSectorSize)
		if unread == nil && !bytes.HasPrefix(block[off-blockOff:], content) {
			wrong[key] |= bit
			return
		}
		wrong[key] &^= bit
		if wrong[key] == 0 {
			delete(wrong, key)
		}
	}
	err := line.Records(ctx, place, checkedLog, func(rec *logfile.Record) error { return logfile.LastWrittenSectors(rec, ranges, compare) })
	if err != nil { // it may have expired meanwhile
		p.r.Log.Warn("cannot compare a recovery point with the retained log", logkey.Err, err)
	}
	if err != nil || len(wrong) == 0 {
		return nil
	}
	return job.NeedsForce.Errorf("the recovery point on %s contradicts the retained log near offset %d, so the disk was corrupted there (--force accepts that)",
		p.r.Node, slices.Min(slices.Collect(maps.Keys(wrong))))
}

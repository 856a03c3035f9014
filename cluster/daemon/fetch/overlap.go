package fetch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"mars/cluster/plan"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/storage/badblocks"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// A writer that was restored from a snapshot uses the names of its lost logs again. So a copy is continued only if its
// end equals the same bytes of the source. Each record ends with a digest of its data, so other data differs in more
// than one byte. A single different byte is damage in one of the two copies, which the reader of that record finds and
// repairs.

// overlapBytes is how much of a copy is compared with its source before it is continued. It includes the end of the
// last record.
const overlapBytes = 4096

// errOtherLog: source and copy are different logs with the same name.
var errOtherLog = errors.New("the source has another log of this name")

// overlap compares the end of a copy with the data that the source sends for it.
type overlap struct {
	chain *logfile.Chain
	log   logfile.Name
	have  int64 // length of the copy

	different int      // how many of the compared bytes differ
	worn      *wornEnd // nil: the compared part has no bad sector
}

// startAt returns the offset at which a subscription starts if the source has the log up to end.
func (j *overlap) startAt(end int64) int64 {
	end = min(j.have, end)
	start := max(0, end-overlapBytes)
	j.worn = nil
	if start == end {
		return start
	}
	if _, err := j.chain.ReadAt(j.log, make([]byte, end-start), start); !badblocks.IsMediumError(err) {
		return start // skipKnown reports other errors
	}
	j.worn = newWornEnd(j.chain, j.log, end)
	return j.worn.start
}

// skipKnown compares the part of data that the copy already has. It returns the rest and its offset.
func (j *overlap) skipKnown(off int64, data []byte) (int64, []byte, error) {
	if off >= j.have {
		return off, data, nil
	}
	known := data[:min(int64(len(data)), j.have-off)]
	mine := make([]byte, len(known))
	if err := j.readOwn(mine, known, off); err != nil {
		return off, nil, fmt.Errorf("compare %s with its source at %d: %w", j.log, off, err)
	}
	for i := range known {
		if mine[i] != known[i] {
			j.different++
		}
	}
	if j.different > 1 {
		return off, nil, fmt.Errorf("%w: %s differs between %d and %d", errOtherLog, j.log, off, off+int64(len(known)))
	}
	if j.worn != nil && off+int64(len(known)) == j.have {
		if err := j.worn.repair(); err != nil {
			return off, nil, fmt.Errorf("compare the end of %s with its source: %w", j.log, err)
		}
	}
	return j.have, data[len(known):], nil
}

// readOwn fills mine from the copy. A bad sector gets the bytes of theirs.
func (j *overlap) readOwn(mine, theirs []byte, off int64) error {
	if j.worn != nil {
		return j.worn.read(mine, theirs, off)
	}
	_, err := j.chain.ReadAt(j.log, mine, off)
	return err
}

// errIdentity: the source has a copy of an earlier log of this name, or the lineage link here is out of date.
var errIdentity = errors.New("the log of the source has another identity than its writer has recorded")

// checkIdentity refuses the first bytes of a log if they have another identity than its lineage link. data continues
// the copy at off.
func (f *Fetcher) checkIdentity(chain *logfile.Chain, log logfile.Name, off int64, data []byte) error {
	if off >= lineage.MaxEncoded || len(data) == 0 {
		return nil
	}
	start := make([]byte, off, off+lineage.MaxEncoded)
	if off > 0 {
		if _, err := chain.ReadAt(log, start, 0); err != nil {
			return err
		}
	}
	start = append(start, data[:min(len(data), lineage.MaxEncoded)]...)
	if link, _ := f.r.History().Lineage(log); lineage.ParseFirst(log, start).Contradicts(link) {
		return errIdentity
	}
	return nil
}

// validUpTo returns the end of the valid records in a copy with size bytes; -1 if it cannot be read. After a power
// failure the file can have its full length although data is lost.
func (f *Fetcher) validUpTo(ctx context.Context, chain *logfile.Chain, log logfile.Name, size int64) int64 {
	from := int64(0)
	if eng := f.r.Engine(); eng != nil {
		if at := eng.Status().IngestEnd; at.Log == log {
			from = at.Offset // replay has read the records before it
		}
	}
	end, err := f.verifyRecords(ctx, chain, log, from, size)
	var torn *logfile.TornError
	var corrupt *logfile.CorruptError
	switch {
	case err == nil:
		return size
	case errors.As(err, &torn), errors.As(err, &corrupt):
		f.log.Info("the copy of a log is damaged where it was to be continued", logkey.Log, log.String(), logkey.Pos, end, logkey.Err, err)
		return end
	}
	return -1
}

// handleMismatch handles a copy that differs from its source: a damaged end is fetched again, otherwise it is a
// different log.
func (f *Fetcher) handleMismatch(j *job) {
	log, peer := j.fetch.Log, j.fetch.Peer
	switch {
	case j.validEnd < 0:
	case j.validEnd < j.start:
		f.cfg.Cut(log, j.validEnd)
	default:
		if peer == log.Host || peer == f.r.MemberState().Primary {
			f.SetOtherLog(log)
		}
		f.sources.distrust(peer, 0)
	}
}

// SetOtherLog publishes that the copy of a log differs from that of its writer; zero: no copy does.
func (f *Fetcher) SetOtherLog(log logfile.Name) {
	if log.IsZero() {
		f.otherLog.Clear()
	} else {
		f.otherLog.Put(log)
	}
}

// OtherLog returns the log of which the copy here differs from that of its writer; zero if there is none.
func (f *Fetcher) OtherLog(s *symlinktree.Snapshot) logfile.Name {
	return schema.OtherLog.Of(f.res, f.node).Get(s)
}

// DropOtherLog removes the copy of OtherLog when the replica starts over, or has continued without it.
func (f *Fetcher) DropOtherLog(s *symlinktree.Snapshot, in plan.MemberState, chain *logfile.Chain) error {
	log := f.OtherLog(s)
	stillInLog := in.Synced >= in.Size && in.Pos.Seq == log.Seq && in.Pos.Origin == log.Host
	if log.IsZero() || stillInLog {
		return nil
	}
	if err := chain.Truncate(log, 0); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f.SetOtherLog(logfile.Name{})
	return nil
}

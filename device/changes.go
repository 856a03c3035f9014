package device

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"mars/device/internal/disk"
	"mars/logfile"
)

// ErrChangesUnknown: the changes of a device since some log position are not known. A log is gone, or the device was
// written in emergency mode, and the ChangeTracker does not cover that. The whole device has to be compared.
var ErrChangesUnknown = disk.ErrChangesUnknown

// LogPart is a part of a logfile: the records of [From, To), or all from From on if To is negative.
type LogPart struct {
	Name     logfile.Name
	From, To int64
	// AtLeast is for To < 0: up to here the log must be present and intact, because the disk can have records up to
	// there.
	AtLeast int64
	// Hole, if not 0, is the number of the log before a gap: between that log and this one the device was written in
	// emergency mode, maybe in several runs of marsd.
	Hole int
}

// errLogLost: a log is missing, too short or damaged.
var errLogLost = fmt.Errorf("%w: a log is lost", ErrChangesUnknown)

// ScanChanges marks in m everything that was written in the given parts of the history of a device that is not
// attached. It reads the logs, and asks written where a log is missing or damaged. If neither covers a part, it returns
// ErrChangesUnknown.
func ScanChanges(ctx context.Context, chain *logfile.Chain, written *ChangeTracker, m *DirtyBitmap, parts []LogPart) error {
	return scanParts(ctx, chain, written, math.MaxInt, func(*DirtyBitmap, int) bool { return false }, m, parts)
}

// scanParts scans the parts of a history for ScanChanges and for a running engine. written covers only the logs before
// number end, which are completely on the disk. For gaps, bypassed is more exact than written.
func scanParts(ctx context.Context, chain *logfile.Chain, written *ChangeTracker, end int,
	bypassed func(m *DirtyBitmap, after int) bool, m *DirtyBitmap, parts []LogPart,
) error {
	var gap, lost *LogPart // the oldest ones that need written, whose answer includes all later ones
	for _, p := range parts {
		if p.Hole > 0 && !bypassed(m, p.Hole) && (gap == nil || p.Hole < gap.Hole) {
			gap = &p
		}
		switch err := scanPart(ctx, chain, m, p); {
		case err == nil:
		case !errors.Is(err, errLogLost) || p.Name.Seq >= end:
			return err
		case lost == nil || p.Name.Seq < lost.Name.Seq:
			lost = &p
		}
	}
	if gap != nil {
		if err := written.AddSince(disk.InGap, gap.Hole+1, m); err != nil {
			return fmt.Errorf("writes of emergency mode before %v: %w", gap.Name, err)
		}
	}
	if lost != nil {
		if err := written.AddSince(disk.InLog, lost.Name.Seq, m); err != nil {
			return fmt.Errorf("%v is lost or damaged: %w", lost.Name, err)
		}
	}
	return nil
}

// scanPart marks what the records of one part have written.
func scanPart(ctx context.Context, chain *logfile.Chain, m *DirtyBitmap, p LogPart) error {
	open := p.To < 0
	if !open && p.To <= p.From {
		return nil
	}
	size, err := chain.Size(p.Name)
	switch {
	case errors.Is(err, fs.ErrNotExist) || (err == nil && !open && size < p.To):
		return fmt.Errorf("%w: %v is not here up to %d", errLogLost, p.Name, p.To)
	case err != nil:
		return err
	case open:
		p.To = size
	}
	if p.To <= p.From {
		return p.checkEnd(p.To)
	}
	r, err := chain.NewReader(p.Name, logfile.ReaderOptions{Mode: logfile.Compat, Start: p.From, End: p.To})
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		rec, err := r.Next(ctx)
		var torn *logfile.TornError
		var corrupt *logfile.CorruptError
		switch {
		case errors.Is(err, io.EOF), open && errors.As(err, &torn): // a torn record was never applied
			return p.checkEnd(r.Offset())
		case errors.As(err, &torn), errors.As(err, &corrupt):
			return fmt.Errorf("%w: %v", errLogLost, err)
		case err != nil && ctx.Err() != nil:
			return err
		case err != nil: // a read error: the log may have records that are not on the disk yet, which the ChangeTracker lacks
			return fmt.Errorf("%w: %v", ErrChangesUnknown, err)
		}
		length, err := rec.Length()
		if err != nil {
			return fmt.Errorf("%w: %v at %d: %v", errLogLost, p.Name, rec.Offset, err)
		}
		m.Add(rec.Pos, length)
	}
}

// checkEnd fails if the intact part of the log ends before AtLeast.
func (p *LogPart) checkEnd(end int64) error {
	if end < p.AtLeast {
		return fmt.Errorf("%w: %v is intact up to %d, and the disk can have parts of it up to %d", errLogLost, p.Name, end, p.AtLeast)
	}
	return nil
}

// ForgetGaps tells an engine that every member has its writes of emergency mode, and those of its deleted logs. The
// engine stops maintaining the dirty bitmap; Changes still covers these writes, in whole regions. In emergency mode
// ForgetGaps does nothing.
func (e *Engine) ForgetGaps() error {
	e.ctl.Lock()
	defer e.ctl.Unlock()
	if e.bypass.On() || e.getMode() == Closed {
		return nil
	}
	return e.diskWriter.ForgetGaps()
}

// Changes marks in m, a bitmap for the present or an earlier size of the device, everything that was written in the
// given parts of the history of this primary. They reach up to its current log.
func (e *Engine) Changes(ctx context.Context, m *DirtyBitmap, parts []LogPart) error {
	if e.bypass.On() {
		return fmt.Errorf("resource %s: %w", e.cfg.Resource, ErrDirect)
	}
	defer e.bypass.WarnOfBitmapError()
	applied, _ := e.wb.Position()
	parts = slices.Clone(parts)
	for i := range parts {
		if parts[i].To >= 0 {
			continue
		}
		// The current log is intact up to its size: an earlier end means damage.
		size, err := e.cfg.Chain.Size(parts[i].Name)
		if err != nil {
			return fmt.Errorf("resource %s: %w: %w", e.cfg.Resource, ErrChangesUnknown, err)
		}
		parts[i].AtLeast = size
	}
	if err := scanParts(ctx, e.cfg.Chain, e.cfg.Changes, applied.Log.Seq, e.diskWriter.AddBypassed, m, parts); err != nil {
		return fmt.Errorf("resource %s: %w", e.cfg.Resource, err)
	}
	return nil
}

package snapshot

import (
	"errors"
	"os"
	"slices"
	"time"

	"mars/internal/storage/timeline"
)

// damageNotice is how long a damage that has shortened nothing is reported.
const damageNotice = 24 * time.Hour

// notice returns the report of an error, which lasts for damageNotice.
func (p *RecoveryWindow) notice(cause string, err error) timeline.Loss {
	return timeline.Loss{Cause: cause, Detail: err.Error(), Until: p.s.cfg.Now().Add(damageNotice)}
}

// noteDamage reports a wrong checksum of saved blocks. The rest of their file stays in use. It takes no lock.
func (p *RecoveryWindow) noteDamage(err error) {
	if _, damaged := errors.AsType[damagedError](err); (damaged || errors.Is(err, errEntriesLost)) && p.On() {
		p.damage.Store(new(p.notice(string(ByFileError), err)))
		p.s.cfg.Changed()
	}
}

// openSegments checks the files of all segments after the catalog was read, and finds the end of the one that grows. It
// reports whether the catalog has to be stored. change is held.
func (p *RecoveryWindow) openSegments() (changed bool) {
	growing, checked := p.growing(), make(map[uint64]int64)
	for _, snap := range p.s.live() {
		for i := 0; i < len(snap.window.Log); i++ {
			seg := &snap.window.Log[i]
			if seg.ID == 0 || checked[seg.ID] >= seg.End {
				continue
			}
			grows := (snap == growing || snap.window.Gap == timeline.HoleNoDirectory) && i == len(snap.window.Log)-1
			if damage := p.checkSegment(seg, grows); damage != nil {
				p.cutAt(damage, snap)
				changed = true
				break
			}
			checked[seg.ID] = seg.End
		}
	}
	return changed
}

// checkSegment checks the header and the length of the file of a segment. If it grows, it gets the end of its file.
func (p *RecoveryWindow) checkSegment(seg *timeline.Segment, grows bool) *timeline.DamageError {
	damage := &timeline.DamageError{ID: seg.ID, Offset: seg.Start, Path: p.files().Path(*seg)}
	f, err := p.files().Open(*seg, os.O_RDWR)
	if known, ok := errors.AsType[*timeline.DamageError](err); ok {
		return known
	}
	if err != nil {
		damage.Err = err
		return damage
	}
	defer f.Close()
	if grows {
		if damage.Err = f.Sync(); damage.Err != nil {
			return damage
		}
		*seg = f.Segment
	}
	if present, err := f.Present(); err != nil || present < seg.End {
		damage.Err = errors.Join(err, errors.New("it is truncated"))
		return damage
	}
	return nil
}

// cutAt shortens the log of a base snapshot to what lies before a damage. Another snapshot that needs the damaged part
// is dropped. change is held, and store has to follow.
func (p *RecoveryWindow) cutAt(damage *timeline.DamageError, snap *Snapshot) {
	i := slices.IndexFunc(snap.window.Log, func(seg timeline.Segment) bool { return seg.ID == damage.ID && seg.End > damage.Offset })
	switch {
	case i < 0:
	case snap.isPoint():
		p.noteLoss([]*Snapshot{snap}, ByFileError, damage.Error())
		snap.window.Log = slices.Clone(snap.window.Log[:i+1])
		snap.window.Gap = timeline.HoleFile
		seg := &snap.window.Log[i]
		seg.End = damage.Offset
		seg.Last = damage.Before
		if seg.End == seg.Start {
			seg.ID = 0
		}
	default:
		// The stored catalog still names its files, so a crash leaves a snapshot that is dropped again.
		p.s.removeFiles(p.s.markEnded([]*Snapshot{snap}, ByFileError, damage.Error()))
	}
}

// handleDamage shortens the timeline if err says that a retained log is damaged. No lock is held.
func (p *RecoveryWindow) handleDamage(err error) {
	damage, ok := errors.AsType[*timeline.DamageError](err)
	if !ok {
		return
	}
	s := p.s
	s.change.Lock()
	defer s.change.Unlock()
	if s.closed {
		return
	}
	for _, snap := range s.live() {
		p.cutAt(damage, snap)
	}
	_ = s.store() // after an error the catalog is stale, and Save stores it again
}

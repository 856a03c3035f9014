package snapshot

import (
	"errors"
	"fmt"
	"strings"

	"mars/internal/format/logrecord"
	"mars/internal/storage/timeline"
)

// The writes of a rollback lie between two barriers of the log. Each member takes a snapshot at the first barrier, and
// deletes it at the second one. So a member knows from its own disk that a rollback is unfinished, and can undo it.

// Prefixes of the tokens of these barriers.
const (
	BeginRewind    = "rewind-begin-"
	ContinueRewind = "rewind-continue-" // a member that has missed the first barrier cannot undo the rollback
	EndRewind      = "rewind-end-"
)

// rewindName is the name of the snapshot. Its token is that of the last barrier that has begun or continued the
// rollback, and its position is in the log of that barrier.
const rewindName = ".rewind"

// IsRewindBarrier reports whether a barrier begins, continues or ends a rollback.
func IsRewindBarrier(token string) bool {
	return strings.HasPrefix(token, BeginRewind) || strings.HasPrefix(token, ContinueRewind) || strings.HasPrefix(token, EndRewind)
}

// Rewinding returns the snapshot from before an unfinished rollback; nil if there is none. If it was dropped, this
// member cannot undo the rollback.
func (p *RecoveryWindow) Rewinding() *Snapshot { return p.s.Get(rewindName) }

// InsideRewind reports whether Store.Take has returned a mixture of two states.
func InsideRewind(snap *Snapshot) bool { return snap.insideRewind }

// AtRewindBarrier is called by the engine when the disk has reached a barrier of a rollback, also again after a crash.
// unusable is why the disk does not have exactly the content at that position; nil if it has. After an error the disk
// must not advance.
func (p *RecoveryWindow) AtRewindBarrier(token string, at logrecord.Position, size int64, unusable error) error {
	s := p.s
	defer s.hurry()()
	s.change.Lock()
	defer s.change.Unlock()
	open := s.Get(rewindName)
	if strings.HasPrefix(token, EndRewind) {
		if open == nil {
			return nil
		}
		if err := s.remove(open); err != nil || unusable != nil {
			return err
		}
		_ = p.takePoint(at, size) // WantsPoint asks for it again
		return nil
	}
	if err := p.interrupt(timeline.HoleRewind); err != nil {
		return err
	}
	info := Info{Spec: Spec{Name: rewindName, Token: token}, At: at, Time: s.cfg.Now(), Size: size}
	if open != nil {
		info = *open.info.Load()
		info.Token, info.At = token, at
		open.info.Store(&info)
		return p.storeRewind()
	}
	if unusable == nil && strings.HasPrefix(token, ContinueRewind) {
		unusable = errors.New("the disk was copied after the rollback had begun")
	}
	if unusable == nil {
		unusable = s.take(s.newSnapshot(info))
		if unusable == nil {
			return nil
		}
	}
	info.Ended, info.Detail = causeOf(unusable), unusable.Error()
	list := append(s.all()[:len(s.all()):len(s.all())], s.newSnapshot(info))
	s.list.Store(&list)
	return p.storeRewind()
}

// storeRewind stores the catalog. Unlike Store.store it fails unless the catalog shows the unfinished rollback.
func (p *RecoveryWindow) storeRewind() error {
	s := p.s
	if err := s.makeDir(s.cfg.StateDir); err != nil {
		return err
	}
	if err := s.writeCatalog(); err != nil {
		return fmt.Errorf("record that a rollback has begun: %w", err)
	}
	s.cfg.Changed()
	return nil
}

// checkRewindLog forbids the undo of a rollback if records can be writes of clients. A primary that knows of the
// rollback writes a barrier first in each log; one of an older release exports the device instead. change is held.
func (p *RecoveryWindow) checkRewindLog(r Records) error {
	if open := p.s.Get(rewindName); open == nil || !r.Writes || open.Info().At.Log == r.Log {
		return nil
	}
	return p.loseUndo(ByOtherDisk, fmt.Sprintf("%s has writes that may be those of clients", r.Log))
}

// loseUndo drops the snapshot of an unfinished rollback, if there is one. change is held.
func (p *RecoveryWindow) loseUndo(why Cause, detail string) error {
	if open := p.s.Get(rewindName); open != nil && open.delta != nil {
		return p.s.end([]*Snapshot{open}, why, detail)
	}
	return nil
}

package resync

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/model/diskstate"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/internal/sys/wait"
	"mars/logfile"
	"mars/symlinktree"
)

// publishCopied durably records what the next value of the cursor refers to: the source, and the log position up to
// which its writes were copied.
func (s *Syncer) publishCopied(from string, upTo logfile.Position) error {
	if upTo.Log.IsZero() {
		return nil // nothing was copied since the last call
	}
	v := schema.Source{From: from, UpTo: s.r.History().Written(from, upTo)}
	if s.own.source.Read().V == v {
		return nil
	}
	if err := s.own.source.Set(v); err != nil {
		return err
	}
	return s.r.Sync()
}

// sourceDiverged reports whether the history of the source no longer contains the writes that were copied from it. now
// is the position of the source.
func (s *Syncer) sourceDiverged(ctx context.Context, source string, now logfile.Position) (bool, error) {
	in := s.r.MemberState()
	upTo, matters := in.CopiedUpTo()
	if !matters {
		return false, nil
	}
	has, err := s.sourceHas(ctx, source, now, upTo)
	if !has && err == nil {
		s.log.Warn("the resync starts from 0: its source does not have, or is not known to have, what was copied from it before",
			logkey.Peer, source, "copied", upTo.String(), "now", now.String())
	}
	return !has, err
}

// sourceHas reports whether the links prove that the history of the source has everything up to a position, and no gap
// since. now is the position of the source. The links can arrive late, so sourceHas waits for them.
func (s *Syncer) sourceHas(ctx context.Context, source string, now, upTo logfile.Position) (bool, error) {
	for began := time.Now(); !s.r.History().Has(source, now, upTo); {
		if time.Since(began) > s.cfg.RetryMax {
			return false, nil
		}
		if err := wait.Sleep(ctx, s.cfg.Publish); err != nil {
			return false, err
		}
	}
	return true, nil
}

// publishSyncEnd publishes the position at which the complete copy becomes consistent. It does so between two
// transitions of replay, so that from then on replay follows only logs that lead to the sync end.
func (s *Syncer) publishSyncEnd(ctx context.Context, end logfile.Position) error {
	published, answer := false, make(chan error, 1)
	publish := func() error {
		eng := s.r.Engine()
		if ctx.Err() != nil || eng == nil || !s.cfg.Idle() {
			return nil
		}
		if err := s.r.History().InLine(s.node, eng.Status().IngestEnd, end); err != nil {
			return fmt.Errorf("replay does not lead to %s, where the copy is consistent: %w", end, err)
		}
		published = true
		return s.own.end.Set(symlinktree.Replay{Seq: end.Log.Seq, Origin: end.Log.Host, Min: end.Offset})
	}
	for {
		s.cfg.Run(ctx, func() { answer <- publish() })
		select {
		case err := <-answer:
			if published || err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		wait.Sleep(ctx, s.cfg.Publish)
	}
}

// publishConsistentSize durably records which volumes are consistent before a resync begins, and returns their end. The
// resync does not touch them, so the member can still be promoted with these volumes.
func (s *Syncer) publishConsistentSize() (int64, error) {
	links := s.r.Links()
	if !diskstate.HasVolumes(links, s.res, s.node) {
		return 0, nil
	}
	size := diskstate.ConsistentSize(links, s.res, s.node)
	return size, errors.Join(s.own.usable.Touch(size), s.r.Sync())
}

package resync

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/format/logrecord"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/sys/window"
	"mars/logfile"
	"mars/transport"
)

// A member that has diverged can rejoin by replaying the logs of the primary from the fork on. These logs bring all
// writes of the primary, so the resync copies only the blocks that the divergent writes have touched.

// rejoin describes where replay has to begin if the map lacks the changes of the primary.
type rejoin struct {
	Source string       `json:"source"`
	First  logfile.Name `json:"first"` // replay begins at the start of this log
	ID     lineage.ID   `json:"id"`    // of that log
}

// planRejoin sets up m, which has the writes of this node, so that replay brings the writes of the primary. The error
// says why the logs of the primary cannot bring all other differences.
func (s *Syncer) planRejoin(ctx context.Context, chain *logfile.Chain, primary *peer, m *changeMap) error {
	t, h := s.r.Links(), s.r.History()
	if h.Relate(s.node, primary.name).Kind != history.Diverged {
		return errors.New("the histories have no fork")
	}
	own, theirs := diskstate.Layout(t, s.res, s.node), diskstate.Layout(t, s.res, primary.name)
	if grown := own.IsPlain() && theirs.IsPlain() && own.Size() < theirs.Size(); !grown && !own.Same(theirs) {
		return errors.New("the volumes have changed since the fork")
	}
	newest := h.Newest(primary.name)
	parts, err := h.Since(primary.name, newest.Log, m.Base)
	if err != nil {
		return err
	}
	if history.HasGap(parts) {
		return errors.New("the primary has writes that are in no log")
	}
	fork := parts[len(parts)-1]
	restOfOwnLog := fork.To > fork.From && fork.Log.Host == s.node
	if fork.To == fork.From || restOfOwnLog {
		// No node replays its own log as a replica, so the resync copies the common writes that the disk lacks of it.
		rest := []device.LogPart{{Name: fork.Log, From: fork.From, To: fork.To}}
		if err := device.ScanChanges(ctx, chain, nil, m.changes, rest); err != nil {
			return err
		}
		parts = parts[:len(parts)-1]
	}
	if i := slices.IndexFunc(parts, func(p history.Stretch) bool {
		return p.Log.Host == s.node || schema.Log.For(s.res, p.Log).Read(t).Deleted
	}); i >= 0 {
		return fmt.Errorf("%v cannot be fetched", parts[i].Log)
	}
	parts[0].To = newest.Offset
	if err := s.checkLogs(ctx, primary.client, parts); err != nil {
		return err
	}
	first := parts[len(parts)-1].Log
	link, _ := h.Lineage(first)
	m.Rejoin = &rejoin{Source: primary.name, First: first, ID: link.ID}
	return nil
}

// checkLogs returns an error if the primary answers that it lacks one of these parts. An outage is no reason to do
// without the logs.
func (s *Syncer) checkLogs(ctx context.Context, primary *transport.Peer, parts []history.Stretch) error {
	present, w := errors.New("the log is present"), window.New(ctx, nil, window.MaxJobs)
	ask := func(log logfile.Name, off int64, judge func(data []byte) error) {
		_ = w.Go(window.Job{Run: func(ctx context.Context) error { // Wait returns the error
			err := primary.Log(ctx, string(s.res), log.String(), off, func(_ int64, data []byte, _ int64, _ bool) error { return judge(data) })
			if errors.Is(err, present) {
				return nil
			}
			return err
		}})
	}
	for i, p := range parts {
		ask(p.Log, p.To, func([]byte) error { return present })
		if i == 0 || p.To < logrecord.TrailerSize {
			continue
		}
		// A forced recovery gives a log that has lost its end its length back, with zeroes.
		ask(p.Log, p.To-logrecord.TrailerSize, func(trailer []byte) error {
			switch {
			case len(trailer) == 0:
				return nil
			case extent.AllZero(trailer):
				return fmt.Errorf("the end of %v: %w", p.Log, fs.ErrNotExist)
			}
			return present
		})
	}
	if err := w.Wait(); errors.Is(err, fs.ErrNotExist) || errors.Is(err, transport.ErrBeyond) {
		return err
	}
	return context.Cause(ctx)
}

// replayBrings reports whether replay brings all writes of a source, whose position is now, since the base of m. An
// older marsadm, or one that has found the first log deleted, lets replay begin later. The source may have been
// invalidated itself since the map was made.
func (s *Syncer) replayBrings(ctx context.Context, source string, now logfile.Position, m *changeMap) bool {
	r := m.Rejoin
	if r == nil || r.Source != source || !schema.SkipCheck.Of(s.res, s.node).Is(s.r.Links(), schema.FirstLog{Seq: r.First.Seq}) {
		return false
	}
	hasBase, _ := s.sourceHas(ctx, source, now, s.r.History().Written(source, m.Base)) // the caller notices the end of ctx
	h := s.r.History()
	link, _ := h.Lineage(r.First)
	return hasBase && !link.ID.Differs(r.ID) && !h.HasLeft(source, logfile.Position{Log: r.First})
}

package logs

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"mars/cluster/daemon/clients"
	"mars/cluster/daemon/diskless"
	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/replica"
	"mars/cluster/model/space"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// The code in switcher*.go takes the engine of a resource from one log to the next: in replay, at a promotion, at a
// rotation, and at the start of emergency mode.

// SwitcherConfig has the parts that take part in a change of the log.
type SwitcherConfig struct {
	Versions *Versions
	Own      *Recovery
	Fetcher  *fetch.Fetcher
	Clients  *clients.Registry
	Space    *space.Watch

	EmergencyHold  time.Duration // shortest duration of emergency mode
	FinishAdoption func() error  // called when the members can see a gap, and so know that they have to copy the disk
}

// Switcher changes the log of the engine, and publishes each change in an order that a crash can interrupt. Its methods
// run in the transition of the worker, except ReportRemovedLog.
type Switcher struct {
	*replica.Replica
	cfg SwitcherConfig

	removed  removedLog
	replaced time.Time // when a failed log was last replaced
}

// NewSwitcher returns the Switcher of a resource.
func NewSwitcher(r *replica.Replica, cfg SwitcherConfig) *Switcher {
	return &Switcher{Replica: r, cfg: cfg}
}

// replacePause is the least time between two replacements of a failed log, because the next one can fail at once, too.
const replacePause = 500 * time.Millisecond

// SetReplay starts replay, or stops it when the disk has reached a log position.
func (sw *Switcher) SetReplay(ctx context.Context, on bool) error {
	eng := sw.Engine()
	if !on {
		return sw.RetryWhileProgress(ctx, eng.Progress, func(ctx context.Context) error { return eng.SetReplay(ctx, false) })
	}
	if err := eng.Follow(eng.Status().Current); err != nil {
		return err
	}
	return eng.SetReplay(ctx, true)
}

// NextLog continues replay in the following log. This node's version link of the old one is final before any link names
// the new one.
func (sw *Switcher) NextLog(next logfile.Name) error {
	eng := sw.Engine()
	cur := eng.Status().Current
	sw.Chain().MarkComplete(cur)
	// A restored replica can stand at the end of a deleted log. Its version link has that length already.
	if err := sw.cfg.Versions.PublishLength(cur); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := eng.NextLog(next); err != nil {
		return err
	}
	size, err := sw.Chain().Durable(next)
	if err != nil {
		return err
	}
	return sw.cfg.Versions.Publish(next, sw.cfg.Fetcher.Vouched(next, size))
}

// SkipGap moves the position after a gap, which no replica can cross. Once the gap and the position are durable, a
// restart continues there, too.
func (sw *Switcher) SkipGap(ctx context.Context, next logfile.Name) error {
	if err := sw.SetReplay(ctx, false); err != nil { // no record of the old log is left to be replayed
		return err
	}
	if err := sw.cfg.Clients.BecomePrimary(sw.Engine().Status().Current, next); err != nil {
		return err
	}
	if err := sw.cfg.Versions.AnnounceGap(next); err != nil {
		return err
	}
	sw.cfg.Versions.Lineage.ExpectGap(next)
	if err := sw.Engine().NextLog(next); err != nil {
		return err
	}
	if err := sw.SetReplay(ctx, false); err != nil {
		return err
	}
	return sw.cfg.FinishAdoption()
}

// StartLogging opens a log of this node, and publishes it before the device appears.
func (sw *Switcher) StartLogging(next logfile.Name) (apply func(), err error) {
	eng := sw.Engine()
	st := eng.Status()
	cur := st.Current
	if st.Mode == device.LogFailed && !st.LogFull {
		time.Sleep(time.Until(sw.replaced.Add(replacePause)))
		sw.replaced = time.Now()
	}
	if err := sw.cfg.Clients.BecomePrimary(cur, next); err != nil {
		return nil, err
	}
	// After a log failure only the engine knows how much of the old log became durable. Announce then publishes that.
	if cur != next && st.Mode != device.LogFailed {
		sw.Chain().MarkComplete(cur)
		// The length that replay has read, even if the file is not here any more.
		if err := sw.cfg.Versions.Publish(cur, st.IngestEnd.Offset); err != nil {
			return nil, err
		}
	}
	// Delete links after next: a gap may have been announced without any write in it.
	if err := sw.cfg.Versions.DeleteAfter(next); err != nil {
		return nil, err
	}
	if err := withdrawDiscarded(sw.Replica, cur, next); err != nil {
		return nil, err
	}
	if cur == next {
		sw.cfg.Versions.EnterEmptyLog(next)
	}
	tracker := sw.cfg.Versions.Lineage
	defer lineage.SetWriter(tracker, next, lineage.WriterOf(diskless.RecordOf(sw.Links(), sw.Res, tracker, cur)))()
	if err := eng.StartLogging(next); err != nil {
		return nil, err
	}
	if err := sw.cfg.Versions.Announce(next); err != nil {
		return nil, err
	}
	return sw.cfg.Own.SetRecovered, nil
}

// Rotate continues in the next own log. The engine syncs the old one before it acknowledges a write in the new one. The
// final length of the old log is published first.
func (sw *Switcher) Rotate(next logfile.Name) error {
	eng := sw.Engine()
	cur := eng.Status().Current
	if err := eng.Rotate(next); err != nil {
		return err
	}
	if err := sw.cfg.Versions.PublishLength(cur); err != nil {
		return err
	}
	return sw.cfg.Versions.Announce(next)
}

// BypassLog begins emergency mode. The gap is durable in the tree before the first write that is not logged.
func (sw *Switcher) BypassLog(ctx context.Context, next logfile.Name) error {
	chain, eng := sw.Storage()
	ctx, cancel := context.WithTimeout(ctx, sw.DiskGracePeriod)
	defer cancel()
	sw.cfg.Space.Bypass(string(sw.Res), time.Now().Add(sw.cfg.EmergencyHold))
	if err := eng.StartBypass(ctx, next, func() error { return sw.cfg.Versions.AnnounceGap(next) }); err != nil {
		return err
	}
	if err := chain.AppendRaw(next, 0, nil); err != nil {
		sw.Log.Warn("cannot create the log that follows emergency mode", logkey.Log, next.String(), logkey.Err, err)
	}
	return nil
}

package cluster

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"mars/cluster/fetch"
	"mars/cluster/internal/daemon/blankcheck"
	"mars/cluster/internal/daemon/diskless"
	"mars/cluster/internal/daemon/serve/clients"
	"mars/cluster/space"
	"mars/device"
	"mars/internal/format/lineage"
	"mars/internal/sys/logkey"
	"mars/logfile"
)

// switcher takes the engine from one log to the next, and publishes each change in an order that a crash can interrupt.
type switcher struct {
	resource
	versions *versionLinks
	own      *ownLogs
	disk     *checkedDisk
	fetch    *fetch.Fetcher
	clients  *clients.Registry
	space    *space.Watch

	removed  removedLog
	replaced time.Time // when a failed log was last replaced
}

// replacePause is the least time between two replacements of a failed log, because the next one can fail at once, too.
const replacePause = 500 * time.Millisecond

func (sw *switcher) setReplay(ctx context.Context, on bool) error {
	eng := sw.Engine()
	if !on {
		return sw.RetryWhileProgress(ctx, eng.Progress, func(ctx context.Context) error { return eng.SetReplay(ctx, false) })
	}
	if err := eng.Follow(eng.Status().Current); err != nil {
		return err
	}
	return eng.SetReplay(ctx, true)
}

// nextLog continues replay in the following log. This node's version link of the old one is final before any link names
// the new one.
func (sw *switcher) nextLog(next logfile.Name) error {
	eng := sw.Engine()
	cur := eng.Status().Current
	sw.Chain().MarkComplete(cur)
	// A restored replica can stand at the end of a deleted log. Its version link has that length already.
	if err := sw.versions.publishLength(cur); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := eng.NextLog(next); err != nil {
		return err
	}
	size, err := sw.Chain().Durable(next)
	if err != nil {
		return err
	}
	return sw.versions.publish(next, sw.fetch.Vouched(next, size))
}

// skipGap moves the position after a gap, which no replica can cross. Once the gap and the position are durable, a
// restart continues there, too.
func (sw *switcher) skipGap(ctx context.Context, next logfile.Name) error {
	if err := sw.setReplay(ctx, false); err != nil { // no record of the old log is left to be replayed
		return err
	}
	if err := sw.clients.BecomePrimary(sw.Engine().Status().Current, next); err != nil {
		return err
	}
	if err := sw.versions.announceGap(next); err != nil {
		return err
	}
	sw.versions.lineage.ExpectGap(next)
	if err := sw.Engine().NextLog(next); err != nil {
		return err
	}
	if err := sw.setReplay(ctx, false); err != nil {
		return err
	}
	return sw.disk.finishAdoption()
}

// startLogging opens a log of this node, and publishes it before the device appears.
func (sw *switcher) startLogging(next logfile.Name) (apply func(), err error) {
	eng := sw.Engine()
	st := eng.Status()
	cur := st.Current
	if st.Mode == device.LogFailed && !st.LogFull {
		time.Sleep(time.Until(sw.replaced.Add(replacePause)))
		sw.replaced = time.Now()
	}
	if err := sw.clients.BecomePrimary(cur, next); err != nil {
		return nil, err
	}
	// After a log failure only the engine knows how much of the old log became durable. announce then publishes that.
	if cur != next && st.Mode != device.LogFailed {
		sw.Chain().MarkComplete(cur)
		// The length that replay has read, even if the file is not here any more.
		if err := sw.versions.publish(cur, st.IngestEnd.Offset); err != nil {
			return nil, err
		}
	}
	// Delete links after next: a gap may have been announced without any write in it.
	if err := sw.versions.deleteAfter(next); err != nil {
		return nil, err
	}
	if err := blankcheck.WithdrawDiscarded(sw.Local, cur, next); err != nil {
		return nil, err
	}
	if cur == next {
		sw.versions.enterEmptyLog(next)
	}
	tracker := sw.versions.lineage
	defer lineage.SetWriter(tracker, next, lineage.WriterOf(diskless.RecordOf(sw.Links(), sw.Res, tracker, cur)))()
	if err := eng.StartLogging(next); err != nil {
		return nil, err
	}
	if err := sw.versions.announce(next); err != nil {
		return nil, err
	}
	return sw.own.setRecovered, nil
}

// rotate continues in the next own log. The engine syncs the old one before it acknowledges a write in the new one. The
// final length of the old log is published first.
func (sw *switcher) rotate(next logfile.Name) error {
	eng := sw.Engine()
	cur := eng.Status().Current
	if err := eng.Rotate(next); err != nil {
		return err
	}
	if err := sw.versions.publishLength(cur); err != nil {
		return err
	}
	return sw.versions.announce(next)
}

// bypassLog begins emergency mode. The gap is durable in the tree before the first write that is not logged.
func (sw *switcher) bypassLog(ctx context.Context, next logfile.Name) error {
	chain, eng := sw.Storage()
	ctx, cancel := context.WithTimeout(ctx, sw.DiskGracePeriod)
	defer cancel()
	sw.space.Bypass(string(sw.Res), time.Now().Add(sw.cfg.EmergencyHold))
	if err := eng.StartBypass(ctx, next, func() error { return sw.versions.announceGap(next) }); err != nil {
		return err
	}
	if err := chain.AppendRaw(next, 0, nil); err != nil {
		sw.Log.Warn("cannot create the log that follows emergency mode", logkey.Log, next.String(), logkey.Err, err)
	}
	return nil
}

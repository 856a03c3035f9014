package logs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/model/history"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/internal/sys/logkey"
	"mars/logfile"
	"mars/symlinktree"
)

// Another program can remove the log that this primary writes. Its content exists as long as the file is open, so marsd
// writes it to a new file of the same name. Where that fails, marsd first writes everything back to the disk. Then only
// members that have not fetched the log are affected.
//
// A log can be truncated in place as well ("> log-..."). Writes that the disk did not have yet are then lost on this
// node: it closes the disk without them, and opens it again. A primary then finds its log damaged, and reports the
// missing part and the members that may have it. A replica fetches its copy again.

// KeyLogRemoved is the key of the message about a removed log that was written again.
const KeyLogRemoved = "wrn-log-removed"

// removedLog is the last log that was removed while it was written.
type removedLog struct {
	name logfile.Name // zero: none
	at   time.Time
	lost error // why it could not be written again
}

// removedReportTime is how long a removal is reported if nothing was lost.
const removedReportTime = time.Hour

// ReplaceRemoved continues in the next log after the current one was removed or truncated.
func (sw *Switcher) ReplaceRemoved(ctx context.Context, next logfile.Name) (apply func(), err error) {
	chain, eng := sw.Storage()
	st := eng.Status()
	release, err := chain.Hold(st.Current)
	if err != nil {
		return nil, err
	}
	defer release()
	cut := chain.Truncated(st.Current)
	if cut { // the disk gets everything else before this log ends
		if err := sw.RetryWhileProgress(ctx, eng.Progress, eng.WriteBack); err != nil {
			return nil, err
		}
	}
	if err := eng.Rotate(next); err != nil {
		return nil, err
	}
	removed := removedLog{name: st.Current, at: time.Now()}
	size, err := chain.Durable(removed.name)
	if err != nil {
		return nil, err
	}
	removed.lost = logfile.ErrTruncated
	if !cut {
		removed.lost = sw.putBack(removed.name, size)
	}
	if removed.lost != nil {
		if err := sw.RetryWhileProgress(ctx, eng.Progress, eng.WriteBack); err != nil {
			return nil, fmt.Errorf(
				"%s was removed and cannot be written again (%w), and the disk does not take the rest: %w",
				removed.name, removed.lost, err)
		}
	}
	sw.Log.Warn("another program removed or truncated the log while it was written",
		logkey.Log, removed.name.String(), "bytes", size, "next", next.String(), logkey.Err, removed.lost)
	if err := errors.Join(sw.cfg.Versions.Publish(removed.name, size), sw.cfg.Versions.Announce(next)); err != nil {
		return nil, err
	}
	return func() { sw.removed = removed }, nil
}

// putBack writes the log again, unless that would make space scarce.
func (sw *Switcher) putBack(log logfile.Name, size int64) error {
	if sw.cfg.Space.Rest() < size {
		return fmt.Errorf("%d bytes are too many for the space that is left", size)
	}
	return sw.Chain().PutBack(log)
}

// ReportRemovedLog reports a removed log. If the log could not be written again, it does so as long as a member needs
// the log.
func (sw *Switcher) ReportRemovedLog(s *symlinktree.Snapshot, msgs message.Set) {
	r := sw.removed
	switch {
	case r.name.IsZero():
	case r.lost == nil && time.Since(r.at) < removedReportTime:
		msgs.Say(KeyLogRemoved,
			fmt.Sprintf("another program has removed %s from %s while marsd wrote it; nothing is lost, "+
				"it was written again; to make room use: marsadm log-delete-all %s", r.name, sw.Dir(), sw.Res))
	case r.lost != nil && history.NeededLogsOf(history.Read(s, sw.Res)).Has(r.name):
		msgs.Say(plan.ReasonLogLost,
			fmt.Sprintf("another program has removed or truncated %s in %s while marsd wrote it, "+
				"and it could not be written again: %v. The disk here has everything; "+
				"on members that have not replayed it: marsadm invalidate %s", r.name, sw.Dir(), r.lost, sw.Res))
	default:
		sw.removed = removedLog{}
	}
}

package worker

import (
	"errors"
	"syscall"
	"time"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
)

// The times between two estimates of the reserve, and before the first one.
const (
	reserveInterval = 10 * time.Second
	firstReserve    = time.Second
)

// reserveWatch estimates how long a primary can go on without its disk.
type reserveWatch struct {
	forecast diskstate.Forecast
	due      time.Time
	msg      message.Message
}

// publishDiskState publishes what package diskstate reads.
func (w *Worker) publishDiskState(msgs message.Set, st device.Status) {
	failure, code := st.DiskFailure, errno(st.DiskErr)
	if w.step.failed == (plan.Attach{}).String() && errors.Is(w.step.err, device.ErrDiskFailed) && schema.Attach.Of(w.Res, w.Node).Get(w.Tree) {
		failure = &device.DiskFailure{Kind: device.DiskHanging} // a closed disk has no other kind
	}
	if failure != nil {
		msgs[message.KeyDiskState] = diskstate.Kind(failure.Kind.String()).Message(w.Res, w.Node)
		if failure.Kind == device.DiskHanging {
			code = -int(syscall.ETIMEDOUT)
		}
	}
	show(w, schema.DiskError, int64(code))
	if failure == nil || st.Mode != device.Logging {
		w.reserve = reserveWatch{}
		return
	}
	if now := time.Now(); !now.Before(w.reserve.due) {
		w.estimateReserve(now, st)
	}
	msgs[message.KeyDiskReserve] = w.reserve.msg
}

func (w *Worker) estimateReserve(now time.Time, st device.Status) {
	free, total, err := w.FS.FreeSpace(w.Root)
	if err != nil {
		return // the SpaceMonitor reports it
	}
	use := diskstate.Use{At: now, Logged: st.Counters.LogBytes, FreeIndex: int64(st.IndexLimit - st.Extents)}
	use.FreeLog, _ = w.cfg.Reserves.Rest(free, total)
	w.reserve.due = now.Add(firstReserve)
	if reserve, known := w.reserve.forecast.Add(use); known {
		w.reserve.due, w.reserve.msg = now.Add(reserveInterval), reserve.Message()
	}
}

// addDiskFailure keeps the planner from steps that need a failed disk. Their pauses would delay a handover or a detach.
func addDiskFailure(f *plan.Facts, st device.Status) {
	if st.DiskFailure == nil {
		return
	}
	f.Pausing = false
	if st.Mode == device.Logging || st.Mode == device.LogFailed { // as with Config.Emergency off
		f.Space.Allowed, f.Space.Emergency = false, false
	}
}

// exceptDiskFailure returns the result of a step that is complete without a failed disk, because the log has the writes.
func exceptDiskFailure(err error) error {
	if errors.Is(err, device.ErrDiskFailed) {
		return nil
	}
	return err
}

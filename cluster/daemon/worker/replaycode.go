package worker

import (
	"errors"
	"io/fs"
	"syscall"

	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// damageLink returns the position of the damage in this node's log, and how many bytes would be lost; zero if there is none.
func damageLink(d *plan.Damage) schema.Damage {
	if d == nil || d.At.Log.IsZero() {
		return schema.Damage{}
	}
	return schema.Damage{At: d.At, Lost: d.Lost}
}

// replayCode returns the value of the original's link replay-code: 0 running, 1 finished, 2 incomplete, <0 -errno,
// followed by the MARS error and a repeated byte if they are known.
func replayCode(stopped error, f plan.Facts) symlinktree.ReplayCode {
	code := 1
	var corrupt *logfile.CorruptError
	var torn *logfile.TornError
	switch {
	case errors.As(stopped, &corrupt):
		return defectCode(&corrupt.Defect)
	case errors.As(stopped, &torn) && f.Damage != nil:
		return defectCode(&torn.Defect)
	case errors.As(stopped, &torn):
		code = 2
	case errors.Is(stopped, fs.ErrNotExist):
		code = -int(syscall.ENOENT)
	case stopped != nil:
		code = errno(stopped)
	case f.Mode == plan.ModeReplaying && f.Ingested < f.SizeOf(f.Current):
		code = 0
	}
	return symlinktree.ReplayCode{Code: code, Byte: -1}
}

// defectCode returns the replay-code of a defect. A record that is not complete has ERESTART.
func defectCode(d *logfile.Defect) symlinktree.ReplayCode {
	code := d.Errno
	if code == 0 || code == int(syscall.EAGAIN) {
		code = int(syscall.ERESTART)
	}
	return symlinktree.ReplayCode{Code: -code, MarsCode: d.MarsCode, Byte: d.RepeatedByte}
}

// errno returns the negative errno of an error, as disk-error and if-state show it.
func errno(err error) int {
	if err == nil {
		return 0
	}
	if e, ok := errors.AsType[syscall.Errno](err); ok {
		return -int(e)
	}
	return -int(syscall.EIO)
}

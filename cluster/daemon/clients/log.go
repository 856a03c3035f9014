package clients

import (
	"mars/cluster/daemon/replica"
	"mars/device"
	"mars/logfile"
)

// logState tells about the log of the resource on this node. Its methods do not wait for a disk.
type logState interface {
	// End returns the position after the last record that this node has written or replayed; zero if it is unknown.
	End() logfile.Position
	// IsDurable reports whether this node logs its writes, and all of them are durable.
	IsDurable() bool
}

// engineLog is the logState of the present engine of a replica.
type engineLog struct{ r *replica.Replica }

func (l engineLog) End() logfile.Position {
	eng := l.r.Engine()
	if eng == nil {
		return logfile.Position{}
	}
	return eng.LogEnd()
}

func (l engineLog) IsDurable() bool {
	eng := l.r.Engine()
	if eng == nil {
		return false
	}
	st := eng.Status()
	return st.Mode == device.Logging && st.LogDurable >= st.LogEnd
}

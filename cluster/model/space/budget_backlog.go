package space

// Backlogs describes what competes with the logs that the disks of a node still lack. The amounts are bytes.
type Backlogs struct {
	Spare    int64 // free until a resource enters emergency mode
	Yielding int64 // checksums, snapshots and recovery windows that are dropped when space is short
	Logs     int64 // of all resources
	Backlog  int64 // the part of Logs that the disks lack
	Total    int64 // the size of the file system
}

const (
	// trust is by which factor the space that should give way may exceed the space that is free. Logs can be needed for
	// other reasons than a backlog, so the limit has to fall with the free space in the end.
	trust = 8
	// leastBacklog is a limit that a disk needs to write efficiently.
	leastBacklog = 4 << 20
)

// Limit returns how much log the disk of a resource may lack before its writers are slowed down: as much as all
// backlogs can still grow. A single resource so gets half of the room for its bursts, and the limit shrinks by itself
// when several share it.
func (b Backlogs) Limit() int64 {
	room := b.Spare + b.Yielding + max(0, b.Logs-b.Backlog)
	return max(min(room, trust*b.Spare), min(leastBacklog, b.Total/16))
}

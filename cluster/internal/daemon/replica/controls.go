package replica

import (
	"context"

	"mars/cluster/internal/daemon/serve/fencing"
	"mars/device"
	"mars/internal/storage/extent"
	"mars/logfile"
)

// Controls has the methods by which only marsd steers an engine. Package device documents them at its type backend. It
// does not export them, because a released name can never change.
type Controls interface {
	fencing.Engine

	WaitForDisk(waits bool)

	LimitLog(size int64, reached func())
	LogLimit() int64
	Backlog() int64
	LimitBacklog(bytes int64)
	WaitsForWriteback() bool
	Batching() bool
	SuspendBatching()

	RecordFrom(ctx context.Context, first int, logsUpTo func(last logfile.Name) ([]device.LogPart, error)) error
	Recorded() (regions, granules int)
	RecordedBytes(first int) (int64, error)

	BadBlocks() extent.Ranges
	RepairBadBlocks(ctx context.Context) error
	InheritBadBlocks(ctx context.Context, ranges extent.Ranges) error
}

// ControlsOf returns the controls of an engine. TestEngineHasControls checks the conversion.
func ControlsOf(e *device.Engine) Controls { return device.SpaceOf(e).(Controls) }

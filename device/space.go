package device

import (
	"time"

	"mars/device/nbd"
	"mars/internal/format/volume"
	"mars/internal/sys/inplace"
	"mars/logfile"
)

// Space is the address space of a resource as its exports use it: an Engine, or a route to the engine of the primary.
// The methods that it adds to a backend do not block.
type Space interface {
	nbd.SparseBackend
	inplace.Locator
	// HoldBack is that of nbd.PacedBackend.
	HoldBack(op *nbd.Op) time.Duration
	// Layout returns the present layout of the volumes.
	Layout() volume.Layout
	// Trims reports whether the clients of a volume are offered TRIM.
	Trims(volume string) bool
	// MinBlock returns the size of the smallest request that clients may send, in bytes.
	MinBlock() uint32
}

// LogEnd returns Status.IngestEnd, cheaply enough for each request. It is not before any write whose Submit has returned.
func (e *Engine) LogEnd() logfile.Position { return e.idx.End() }

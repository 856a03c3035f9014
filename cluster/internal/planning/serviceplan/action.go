package serviceplan

import (
	"net/netip"

	"mars/cluster/internal/planning"
	"mars/internal/format/schema"
)

// Prepare generates the units that the spec or the templates need, and removes all others.
type Prepare struct{}

func (Prepare) String() string { return "prepare-service" }

// Reserve keeps new clients from exactly these volumes, so that none writes before or during mkfs.
type Reserve struct{ Volumes []string }

func (r Reserve) String() string {
	if len(r.Volumes) == 0 {
		return "release-volumes"
	}
	return "reserve-volumes"
}

// Probe fails unless each volume without a mount has a file system.
type Probe struct{}

func (Probe) String() string { return "probe-filesystems" }

// Format uses up the request to format a volume, and makes its file system if the volume is empty.
type Format struct{ Volume string }

func (Format) String() string { return "format" }

// Start mounts the volumes, grows their file systems, takes the virtual IP, and starts the units that are not up yet.
type Start struct{}

func (Start) String() string { return "start-service" }

// Restart is Start after a stop of all parts. A mount that the mode cannot free stays.
type Restart struct {
	Mode  planning.StopMode
	Cause string // for the event log
}

func (r Restart) String() string {
	if r.Mode >= planning.StopEvicting {
		return "evict-and-restart-service"
	}
	return "restart-service"
}

// HoldAddress takes a virtual IP, and keeps it for as long as the lease permits.
type HoldAddress struct{ Address netip.Prefix }

func (HoldAddress) String() string { return "hold-address" }

// DropAddress removes the virtual IP ahead of the stop of the units.
type DropAddress struct{}

func (DropAddress) String() string { return "drop-address" }

// Stop stops the units, drops the virtual IP and unmounts the volumes. It cancels any other step.
type Stop struct{ Mode planning.StopMode }

func (s Stop) String() string {
	return [...]string{
		planning.StopOrderly:  "stop-service",
		planning.StopBounded:  "stop-failed-service",
		planning.StopEvicting: "evict-service",
		planning.StopFencing:  "kill-service",
	}[s.Mode]
}

// Grow enlarges the file system of a volume to the size of its device.
type Grow struct{ Volume string }

func (Grow) String() string { return "grow-filesystem" }

// Forget clears the failures of all steps, and ends the grace period of a stopped unit.
type Forget struct{}

func (Forget) String() string { return "forget-service-failures" }

// Report publishes the state of the service on this member. The zero value deletes the link.
type Report struct{ V schema.ServiceReport }

func (Report) String() string { return "report-service" }

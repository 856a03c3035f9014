package plan

import (
	"net/netip"

	"mars/internal/format/schema"
)

// PrepareService generates the units that the spec or the templates need, and removes all others.
type PrepareService struct{}

func (PrepareService) String() string { return "prepare-service" }

// ReserveService keeps new clients from exactly these volumes, so that none writes before or during mkfs.
type ReserveService struct{ Volumes []string }

func (r ReserveService) String() string {
	if len(r.Volumes) == 0 {
		return "release-volumes"
	}
	return "reserve-volumes"
}

// ProbeService fails unless each volume without a mount has a file system.
type ProbeService struct{}

func (ProbeService) String() string { return "probe-filesystems" }

// FormatService uses up the request to format a volume, and makes its file system if the volume is empty.
type FormatService struct{ Volume string }

func (FormatService) String() string { return "format" }

// StartService mounts the volumes, grows their file systems, takes the virtual IP, and starts the units that are not up yet.
type StartService struct{}

func (StartService) String() string { return "start-service" }

// RestartService is Start after a stop of all parts. A mount that the mode cannot free stays.
type RestartService struct {
	Mode  StopMode
	Cause string // for the event log
}

func (r RestartService) String() string {
	if r.Mode >= StopEvicting {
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

// StopService stops the units, drops the virtual IP and unmounts the volumes. It cancels any other step.
type StopService struct{ Mode StopMode }

func (s StopService) String() string {
	return [...]string{
		StopOrderly:  "stop-service",
		StopBounded:  "stop-failed-service",
		StopEvicting: "evict-service",
		StopFencing:  "kill-service",
	}[s.Mode]
}

// GrowService enlarges the file system of a volume to the size of its device.
type GrowService struct{ Volume string }

func (GrowService) String() string { return "grow-filesystem" }

// ForgetService clears the failures of all steps, and ends the grace period of a stopped unit.
type ForgetService struct{}

func (ForgetService) String() string { return "forget-service-failures" }

// ReportService publishes the state of the service on this member. The zero value deletes the link.
type ReportService struct{ V schema.ServiceReport }

func (ReportService) String() string { return "report-service" }

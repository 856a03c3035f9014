package planning

import (
	"net/netip"
	"time"

	"mars/cluster/internal/model/service"
)

// ServiceFacts describes the service of a resource on this node.
type ServiceFacts struct {
	Wish     service.Local
	Template string // the start unit of set-systemd-unit, if the resource has none of the keys

	// Known is set if ServiceState is newer than the last step, and than the last change of the wish or of the devices.
	Known bool
	ServiceState
	Settled bool // Running has lasted long enough to show a program that ends at once

	Step    ServiceStep // the one that runs; "": none
	Failure ServiceFailure

	HoldsAddress bool   // this marsd keeps the address of the wish for as long as the lease permits
	AddressFault string // why it cannot do that

	LeftAddress netip.Prefix // an earlier marsd has taken it, and this one does not hold it yet

	FormatDue  []string // volumes
	InUse      []string // volumes that a client has open
	DeviceEnds bool     // marsd stops, and the devices below the mounts cannot wait for the next one
}

// ServiceState is what the machine shows of a service.
type ServiceState struct {
	Prepared  bool // the generated units match the wish, as far as the node can follow it
	Obstacles []service.Obstacle

	Started  bool   // a start has begun since the last boot, and no stop has completed
	Active   bool   // a mount, a unit or the address is up
	Running  bool   // all mounts and units are up
	Died     string // tells which mount or unit has ended since the start
	Outdated bool   // what has been started has to stop before the wish can be met

	TakenAddress netip.Prefix // by any marsd, and not dropped since; it can have expired

	DevicesReady bool     // each volume of the wish has its block device
	GrowDue      []string // volumes whose file system can be smaller than their device
	ShutsDown    bool     // the machine stops
}

// ServiceStep is work on a service. It runs beside the transitions of the worker, one step at a time.
type ServiceStep string

// The steps.
const (
	StepPrepare ServiceStep = "prepare"
	StepFormat  ServiceStep = "format"
	StepStart   ServiceStep = "start"
	StepStop    ServiceStep = "stop"
	StepGrow    ServiceStep = "grow"
)

// ServiceFailure describes the last step that has failed. A service that dies counts as a failed start.
type ServiceFailure struct {
	Step  ServiceStep // "": there is no failure
	Text  string
	Count int // of the failures of this step in a row
	Age   time.Duration
}

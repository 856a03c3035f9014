package plan

import (
	"cmp"
	"net/netip"
	"time"

	"mars/cluster/model/service"
)

// ServiceFacts describes the service of a resource on this node.
type ServiceFacts struct {
	Spec     service.Local
	Template string // the start unit of set-systemd-unit, if the resource has none of the keys

	// Fresh is set if ServiceState is newer than the last step, and than the last change of the spec or of the devices.
	Fresh bool
	ServiceState
	StaysUp bool // AllUp has lasted long enough since the last start to show a program that ends at once

	Step    ServiceStep // the one that runs; "": none
	Failure ServiceFailure
	Paused  bool // StoppedUnit is in its grace period
	Health  ServiceHealth

	HeldAddress netip.Prefix // this marsd keeps it for as long as the lease permits

	FormatDue  []string // volumes
	Reserved   []string // volumes that admit no client
	InUse      []string // volumes that a client has open
	Outgrown   []string // volumes that have become larger than their device of FUSE since the last start
	StillSmall []string // volumes that were larger than their device of FUSE already at the last start
	DeviceEnds bool     // marsd stops, and the devices below the mounts cannot wait for the next one
}

// ServiceState is what the machine shows of a service.
type ServiceState struct {
	Prepared  bool // the generated units match the spec, as far as the node allows it
	Obstacles []service.Obstacle

	CheckObstacle string // why the node cannot run the health check; the service runs without it
	StopObstacle  string // the other user of a mount, if that delays the stop after a demotion

	StartRecorded bool   // a start has begun since the last boot, and no stop has completed
	AnyUp         bool   // a mount, a unit or the virtual IP is up
	Mounted       bool   // a mount of that start is up
	AllUp         bool   // all mounts and units of that start are up
	Died          string // tells which of them has ended
	StoppedUnit   string // a stop job of systemd has ended this unit, and nothing has ended by itself

	Invocations string         // changes whenever a unit of that start is started again
	Restarts    map[string]int // how often systemd has restarted each unit by itself

	SpecDiffers   bool // from that start
	SpecNeedsStop bool // it has other mounts than that start, or lacks one of its units
	DeviceLost    bool // a mount is on a former device of its volume

	TakenAddress netip.Prefix // by any marsd, and not dropped since; it may have expired
	NetworkFault string       // why clients could not reach the virtual IP on this node; a secondary tests that, too
	LacksNetwork bool         // that fault also keeps the node from adding the virtual IP

	DevicesReady bool     // each volume of the spec has its block device
	Formatting   []string // volumes on which mkfs runs; it may have outlasted an earlier marsd
	Unproven     []string // volumes without a mount that have not shown a file system since the start
	GrowDue      []string // volumes whose file system can be smaller than their device
	ShutsDown    bool     // the machine stops

	// Grown has the size of the device, in bytes, to which each file system has grown since the start; 0 before its first
	// growth. It lacks the volumes that marsd does not grow, because they have no writable mount.
	Grown map[string]int64
}

// ServiceHealth has the results of the health tests.
type ServiceHealth struct {
	Network    ServiceFault // see ServiceState.NetworkFault
	Address    ServiceFault // the virtual IP cannot be renewed, although its network is there
	Filesystem ServiceFault
	Check      ServiceFault

	NetworkSettles bool   // a lasting fault of the network has only just ended
	CheckPending   bool   // the health check has not succeeded since the units were started
	NotReady       bool   // it has not succeeded for service.NotReadyLimit
	Full           string // the mount point of a full file system
}

// ServiceFault is the result of a health test. The zero value stands for a passed one.
type ServiceFault struct {
	Text  string
	Lasts bool // the test has failed for the time of the setting after, or of restart-timeout
}

// Defect returns a lasting fault that a restart of the service may repair; "" if there is none.
func (h ServiceHealth) Defect() string {
	for _, fault := range []ServiceFault{h.Filesystem, h.Address, h.Check} {
		if fault.Lasts {
			return fault.Text
		}
	}
	return ""
}

// Fault returns the most basic fault, however brief; "" if all tests pass.
func (h ServiceHealth) Fault() string {
	return cmp.Or(h.Network.Text, h.Filesystem.Text, h.Address.Text, h.Check.Text)
}

// ServiceStep is work on a service. It runs beside the transitions of the worker, one step at a time.
type ServiceStep string

// The steps.
const (
	StepPrepare ServiceStep = "prepare"
	StepFormat  ServiceStep = "format"
	StepStart   ServiceStep = "start"
	StepStop    ServiceStep = "stop"
	StepProbe   ServiceStep = "probe"
	StepGrow    ServiceStep = "grow"
)

// UsesDevice reports whether the step can open, mount or unmount a block device.
func (s ServiceStep) UsesDevice() bool { return s != "" && s != StepPrepare }

// StopMode tells how much a stop may force. Each mode includes the ones before it.
type StopMode int

// The modes.
const (
	StopOrderly  StopMode = iota // waits for the units as long as systemd does
	StopBounded                  // kills the units at a deadline
	StopEvicting                 // also kills the other users of the mounts
	StopFencing                  // drops the virtual IP first, and kills the units at once
)

// ServiceFailure describes the last step that has failed. A service that dies, or has a defect, counts as a failed start.
type ServiceFailure struct {
	Step  ServiceStep // "": there is no failure
	Text  string
	Count int // of the failures of this step in a row
	Age   time.Duration
	Loops bool // systemd has restarted the unit, so it can be up
}

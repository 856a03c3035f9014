// Package services makes the application follow the primary role: it mounts the volumes of a resource, runs its systemd
// units and holds its virtual IP. It collects the facts for package plan, and executes its actions on a Machine.
//
// # Guarantees
//
//   - A round of the worker never waits for the machine, and no step waits for a health test.
//   - The request to format is consumed durably before mkfs begins, and before the first mount.
//   - Under a lease, the virtual IP never gets a lifetime beyond that lease, except for the kernel's minimum of a
//     second. An announced restart counts as a lease.
//   - The end of marsd stops nothing.
//
// # Non-guarantees
//
//   - While marsd is frozen or dead, mounts and units stay. Their requests to the device get no answer.
package services

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"time"

	"mars/cluster/model/drill"
	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/format/conf"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Config describes a node to its Host.
type Config struct {
	Log        *slog.Logger // nil: nothing is logged
	Node, Root string
	FS         vfs.FS // of Root
	RunDir     string // for the state that outlives marsd, but not a boot
	Allowed    conf.Allowance
	HasDriver  bool // block devices need no FUSE
	// Storage lists the paths that no mount may hide: the tree, and the pools and disks of the node. It can be nil.
	Storage func() []string
}

// Host is the operating system of a node.
type Host interface {
	// For returns the machine for the service of a resource.
	For(symlinktree.Resource) Machine
	// Left lists the resources of which the host has had units or a started service when marsd began.
	Left() []symlinktree.Resource
	// RunsTemplates reports whether marsd can prepare and see the units of templates.
	RunsTemplates() bool
	// Drill tests the snapshot of a resource, and returns nil if it passes. It changes nothing of the service, and
	// returns soon after its context ends. The text of an error has no output of a program.
	Drill(context.Context, symlinktree.Resource, drill.Trial) error
}

// Machine runs the service of one resource. It refuses all that the node does not allow.
type Machine interface {
	Steps
	Filesystems
	Network
	Tests
}

// Steps are called one at a time. Each can block until its context ends, and can be repeated.
type Steps interface {
	Look(context.Context, Target) (plan.ServiceState, error)
	Prepare(context.Context, Target) error
	// Mount begins a start. It returns the volumes whose file system can be smaller than their device.
	Mount(context.Context, Target) (growDue []string, _ error)
	// StartUnits completes the start.
	StartUnits(context.Context, Target) error
	// StopUnits begins a stop.
	StopUnits(context.Context, plan.StopMode) error
	// Unmount completes the stop.
	Unmount(context.Context, plan.StopMode) error
}

// Filesystems has the further steps for the key filesystem. Each but Format can be repeated.
type Filesystems interface {
	Format(ctx context.Context, t Target, volume string) error
	// Formatting returns the volumes on which mkfs runs. It does not block.
	Formatting() []string
	Probe(context.Context, Target) error
	Grow(ctx context.Context, t Target, volume string) error
}

// Tests are the health tests that can hang. They run beside the Steps, and return when their context ends.
type Tests interface {
	// TestMounts tests the file systems of the start, without a write.
	TestMounts(context.Context) MountHealth
	// Check runs the health check once. An error that wraps service.ErrCheckUnusable tells nothing about the application.
	Check(context.Context, Target) error
	// IsFrozen reports whether a file system of the start holds back all writes, as after fsfreeze.
	IsFrozen(context.Context) bool
}

// MountHealth is the result of Tests.TestMounts.
type MountHealth struct {
	Fault string // "": all file systems work
	Hangs bool   // the fault is only a missing answer
	Full  string // the mount point of a full file system
}

// Network has the virtual IP of a service. Its methods do not block, and can be repeated. They run beside the Steps.
type Network interface {
	// SetAddress adds or renews the virtual IP, and announces it. The lifetime is Forever, or has whole seconds.
	SetAddress(address netip.Prefix, lifetime time.Duration) error
	// DropAddress removes it, also if an earlier marsd has added it.
	DropAddress() error
	// NoteRestart records for the next marsd that the virtual IP gets the lifetime of an announced restart.
	NoteRestart(lifetime time.Duration) error
	// RestartRest returns for how long the virtual IP can still live by that record.
	RestartRest() time.Duration
}

// Forever is the lifetime of a virtual IP that does not expire.
const Forever time.Duration = 0

// Target is what a machine has to run.
type Target struct {
	Wish    service.Local
	Devices map[string]string // paths of the block devices that exist, by volume
	After   time.Duration     // for so long a fault has to last before it counts

	// Each of these announces a stop, so that a look checks whether it would succeed.
	Demoted  bool // the resource has no designated primary, as at the begin of a handover
	Outgrown bool // a device below a mount has to be replaced by a larger one

	Template      string            // see plan.ServiceFacts
	TemplateNamed bool              // the node allows that unit without a template
	TemplateStart symlinktree.Stamp // of its last start by marsadm, which outdates each earlier look
}

func (t Target) equal(other Target) bool {
	sameTemplate := t.Template == other.Template && t.TemplateNamed == other.TemplateNamed && t.TemplateStart == other.TemplateStart
	sameStop := t.Demoted == other.Demoted && t.Outgrown == other.Outgrown
	return sameTemplate && sameStop && t.After == other.After && t.Wish.Equal(other.Wish) && maps.Equal(t.Devices, other.Devices)
}

func (t Target) isZero() bool { return t.Template == "" && t.Wish.IsZero() }

// Remove stops a service, and removes all that the machine has of it.
func Remove(ctx context.Context, m Machine) error {
	if err := m.DropAddress(); err != nil { // no lease limits it any more
		return err
	}
	if err := m.StopUnits(ctx, plan.StopOrderly); err != nil {
		return err
	}
	if err := m.Unmount(ctx, plan.StopOrderly); err != nil {
		return err
	}
	return m.Prepare(ctx, Target{})
}

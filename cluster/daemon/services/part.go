package services

import (
	"context"
	"slices"
	"sync"
	"time"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/failover"
	"mars/cluster/model/service"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// Devices are the devices of the volumes of a resource.
type Devices interface {
	// Block returns the block device of a volume.
	Block(volume string) replica.BlockState
	// Look counts the users now. It can be called from any goroutine.
	Look()
	// IsUnused counts the users of a volume now. It can be called from any goroutine.
	IsUnused(volume string) bool
	// ReserveVolumes refuses new clients of exactly these volumes, and removes the links to their block devices.
	ReserveVolumes(volumes []string, reason string)
	// Outlives reports whether the devices can wait for the next marsd.
	Outlives() bool
}

// PartConfig connects a Part with its worker.
type PartConfig struct {
	*replica.Replica
	Host    Host
	Devices Devices
	// RestartLease returns until when the standbys wait for the next marsd; zero if they do not.
	RestartLease func() time.Time
	// EndRestart reports that the virtual IP no longer has the lifetime that an earlier marsd gave it.
	EndRestart func()
	// Exclude refuses each new connection to a volume until admit is called, also those of former clients.
	Exclude func(volume, reason string) (admit func())
}

// Part starts and stops the service of a resource in the rounds of its worker. It implements replica.Part, and costs
// nothing while the resource has never had one.
type Part struct {
	replica.NopPart
	PartConfig

	machine Machine // nil: the resource has had no service
	runner  *runner // nil until the first round with a machine
	address *addressKeeper
	cancel  context.CancelFunc
	wg      sync.WaitGroup

	target      Target
	startedWith map[string]int64 // the sizes of the volumes at the last start
	sizes       map[string]int64 // the largest size that each volume has had
	reserved    []string         // volumes
	hasFailure  bool
}

// NewPart returns the part of a resource.
func NewPart(cfg PartConfig) *Part {
	p := &Part{PartConfig: cfg, sizes: map[string]int64{}}
	if slices.Contains(cfg.Host.Left(), cfg.Res) {
		p.machine = cfg.Host.For(cfg.Res)
		p.reserve(p.machine.Formatting()) // the devices can appear before the first look
	}
	return p
}

// Prepare reads what the machine has to run.
func (p *Part) Prepare(s *symlinktree.Snapshot) {
	p.target = p.readTarget(s)
	if p.runner != nil {
		p.runner.aimAt(p.target)
		return
	}
	if p.machine == nil && (!p.target.isZero() || p.reportLink().Exists(s)) {
		p.machine = p.Host.For(p.Res)
	}
	if p.machine != nil {
		p.begin()
	}
}

func (p *Part) begin() {
	ctx, cancel := context.WithCancel(context.Background())
	p.cancel = cancel
	p.address = newAddressKeeper(p.machine, &p.Fencing, p.RestartLease, p.EndRestart, p.Wake)
	tests := newHealth(p.machine, p.sampleRequests, p.address.lastFault)
	if p.checkHasPassed() {
		tests.inheritPass()
	}
	p.runner = newRunner(p.machine, tests, p.target, p.Log, p.Wake)
	p.wg.Go(func() { p.runner.run(ctx) })
	p.wg.Go(func() { p.address.run(ctx) })
}

// checkHasPassed reports whether the previous marsd has last seen the present health check succeed.
func (p *Part) checkHasPassed() bool {
	last := p.reportLink().Get(p.Tree)
	ranCheck := last.Check == p.target.Wish.Check.Name && last.CheckObstacle == ""
	return ranCheck && last.State == schema.ServiceRunning && last.Fault == ""
}

func (p *Part) reportLink() *schema.Link[schema.ServiceReport] {
	return schema.Service.Of(p.Res, p.Node)
}

func (p *Part) readTarget(s *symlinktree.Snapshot) (t Target) {
	if !schema.Disk.Of(p.Res, p.Node).Exists(s) {
		return t
	}
	if spec := service.Wanted(s, p.Res); spec.Exists() {
		t.Wish = spec.On(s, p.Node)
		t.Devices = p.devicePaths(t.Wish)
		t.Outgrown = p.hasOutgrownMount(t.Wish)
		t.Demoted = schema.Primary.Of(p.Res).Is(s, symlinktree.NoHost)
		t.After = failover.Limits(s, p.Res).After
	} else if p.Host.RunsTemplates() {
		t.Template = schema.StartUnit.Of(p.Res).Get(s)
		t.TemplateStart = schema.UnitStatus.Of(p.Res, "start", p.Node).Read(s).Stamp
		t.TemplateNamed = slices.Contains(schema.AllowedUnits.Of(p.Res, p.Node).Get(s), t.Template)
	}
	return t
}

// devicePaths leaves out a device that is about to be replaced by a larger one.
func (p *Part) devicePaths(spec service.Local) map[string]string {
	paths := map[string]string{}
	for _, v := range spec.Volumes {
		b := p.Devices.Block(v.Name)
		if b.Path != "" && (b.InUse || !b.Outgrown) {
			paths[v.Name] = b.Path
		}
	}
	return paths
}

// hasOutgrownMount reports whether a mounted volume has become larger than its device since the last start.
func (p *Part) hasOutgrownMount(spec service.Local) bool {
	return slices.ContainsFunc(spec.Volumes, func(v service.Volume) bool {
		b := p.Devices.Block(v.Name)
		return v.Path != "" && b.Outgrown && b.VolumeSize != p.startedWith[v.Name]
	})
}

// Collect adds the facts, unless the node has nothing to do with a service.
func (p *Part) Collect(s *symlinktree.Snapshot, to *plan.Facts) {
	if p.runner == nil {
		return
	}
	p.target.Devices = p.devicePaths(p.target.Wish)
	p.target.Outgrown = p.hasOutgrownMount(p.target.Wish)
	p.runner.aimAt(p.target)
	if p.noteGrowth() { // the application may have failed for lack of space
		p.runner.retryStart()
	}
	f := p.runner.facts()
	p.hasFailure = f.Failure.Step != ""
	hasRemains := p.reportLink().Exists(s) || len(p.reserved) > 0
	if f.Fresh && isGone(p.target, f.ServiceState) && !hasRemains {
		return
	}

	f.HeldAddress, _ = p.address.state()
	f.Reserved = p.reserved
	f.DeviceEnds = to.Closing && len(p.target.Devices) > 0 && !p.Devices.Outlives()
	for _, v := range f.Spec.Volumes {
		if service.FormatDue(s, p.Res, p.Node, v.Name) {
			f.FormatDue = append(f.FormatDue, v.Name)
		}
		b := p.Devices.Block(v.Name)
		if b.OpenCount > 0 {
			f.InUse = append(f.InUse, v.Name)
		}
		if !b.Outgrown {
			continue
		}
		if b.VolumeSize == p.startedWith[v.Name] {
			f.StillSmall = append(f.StillSmall, v.Name)
		} else {
			f.Outgrown = append(f.Outgrown, v.Name)
		}
	}
	to.Service = &f
}

// Execute begins the step of an action.
func (p *Part) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	t := p.target
	switch a := a.(type) {
	case plan.PrepareService:
		p.runner.begin(step{name: plan.StepPrepare, do: func(ctx context.Context) error { return p.prepare(ctx, t) }})
	case plan.FormatService:
		p.runner.begin(step{name: plan.StepFormat, do: func(ctx context.Context) error { return p.format(ctx, t, a.Volume) }})
	case plan.StartService:
		p.noteSizes()
		p.runner.begin(step{name: plan.StepStart, do: func(ctx context.Context) error { return p.start(ctx, t) }})
	case plan.RestartService:
		p.Log.Warn("restarting the service", logkey.Because, a.Cause)
		p.noteSizes()
		restart := func(ctx context.Context) error { return p.restart(ctx, t, a.Mode) }
		p.runner.begin(step{name: plan.StepStart, do: restart, isRestart: true})
	case plan.StopService:
		p.runner.begin(step{name: plan.StepStop, mode: a.Mode, do: func(ctx context.Context) error { return p.stop(ctx, a.Mode) }})
	case plan.GrowService:
		p.runner.begin(step{name: plan.StepGrow, do: func(ctx context.Context) error { return p.machine.Grow(ctx, t, a.Volume) }})
	case plan.ProbeService:
		p.runner.begin(step{name: plan.StepProbe, do: func(ctx context.Context) error { return p.probe(ctx, t) }})
	case plan.ReserveService:
		p.reserve(a.Volumes)
		p.Wake()
	case plan.HoldAddress:
		p.address.hold(a.Address)
	case plan.DropAddress:
		_ = p.address.release() // the stop repeats it, and reports a failure
	case plan.ForgetService:
		p.runner.forget()
	case plan.ReportService:
		p.report(a.V)
	default:
		return nil, false
	}
	return nil, true
}

// formatReason is what a refused client learns.
const formatReason = "marsd makes its file system"

func (p *Part) reserve(volumes []string) {
	p.reserved = volumes
	p.Devices.ReserveVolumes(volumes, formatReason)
}

// noteGrowth reports whether a volume has become larger since the last call.
func (p *Part) noteGrowth() (hasGrown bool) {
	for _, v := range p.target.Wish.Volumes {
		before := p.sizes[v.Name]
		p.sizes[v.Name] = max(before, p.Devices.Block(v.Name).VolumeSize)
		hasGrown = hasGrown || (before > 0 && p.sizes[v.Name] > before)
	}
	return hasGrown
}

func (p *Part) noteSizes() {
	p.startedWith = map[string]int64{}
	for name := range p.target.Devices {
		p.startedWith[name] = p.Devices.Block(name).VolumeSize
	}
}

func (p *Part) report(v schema.ServiceReport) {
	if v == (schema.ServiceReport{}) {
		p.Delete(p.reportLink().Path)
	} else if p.Member() {
		replica.OwnedBy(p.Replica, p.reportLink()).Put(v)
	}
}

// Busy reports whether the planner needs rounds, because it repeats a failed step after a pause.
func (p *Part) Busy() bool { return p.hasFailure }

// Close leaves the service as it is, for the next marsd.
func (p *Part) Close() {
	if p.runner != nil {
		p.cancel()
		p.wg.Wait()
	}
}

// Retire removes the service from a node that has left the resource. It follows Close.
func (p *Part) Retire(ctx context.Context) error {
	if p.machine == nil {
		return nil
	}
	return Remove(ctx, p.machine)
}

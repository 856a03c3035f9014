package worker

import (
	"time"

	"mars/cluster/daemon/archiver"
	"mars/cluster/daemon/export"
	"mars/cluster/daemon/fetch"
	"mars/cluster/daemon/logs"
	"mars/cluster/daemon/repair"
	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/resync"
	"mars/cluster/daemon/scrub"
	"mars/cluster/daemon/snapshots"
	"mars/cluster/model/message"
	"mars/cluster/plan"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// listParts returns the parts in the order in which each stage of a round calls them.
func (w *Worker) listParts() []replica.Part {
	return []replica.Part{
		w.resizer,
		delayPart{resource: w.resource},
		w.preResync,
		w.service, // it closes before w.auto, whose lease its virtual IP needs
		w.auto,
		requestPart{resource: w.resource, devices: w.Devices, liftFence: w.LiftFence},
		w.Remote, // it reads Facts.Deposed, the fence, and the volumes that w.service has reserved
		w.syncMode,
		&fusePart{devices: w.Devices},
		snapshotPart{keeper: w.Keeper},
		w.checksums, // before the scrub, which waits for its job
		verifyPart{res: w.Res, verifier: w.Verifier},
		policyPart{policyController: w.policyController},
		pitrPart{resource: w.resource, pitr: w.PITR, devices: w.Devices, step: &w.step, alone: w.auto.Alone},
		archivePart{archiver: w.Archiver},
		w.room,
		fetch.NewRelayPart(w.Replica, w.cfg.Scan),
		logs.NewBacklogMeter(w.Replica, logs.BacklogConfig{Space: &w.limits.backlogs, Reserves: w.cfg.Reserves, WritebackAge: w.cfg.WritebackAge}),
		fetchPart{fetcher: w.Fetcher},
		w.damagedEnd,
		syncPart{syncer: w.Syncer, limit: w.syncLimit},
		readRepairPart{replicas: w.Replicas},
		repair.NewRepairer(w.ctx, w.Replica, w.cfg.RetryMax),
		w.changeTracking,
		logs.NewBlankCheck(w.ctx, w.Replica),
	}
}

// leads reports whether this node is actual and designated primary, and is going to stay that.
func leads(s *symlinktree.Snapshot, r symlinktree.Resource, f *plan.Facts) bool {
	designated := schema.Primary.Of(r).Get(s) == f.Node && !f.Deposed
	return designated && f.Mode == plan.ModeLogging && !f.Closing
}

// delayPart passes the replay delay on to the engine.
type delayPart struct {
	replica.NopPart
	resource
}

func (p delayPart) Prepare(s *symlinktree.Snapshot) {
	if eng := p.Engine(); eng != nil {
		eng.SetReplayDelay(replayDelay(s, p.Res, p.Node))
	}
}

// replayDelay returns the age from which on this node replays a record. The designated primary replays everything at
// once.
func replayDelay(s *symlinktree.Snapshot, r symlinktree.Resource, node string) time.Duration {
	if schema.Primary.Of(r).Get(s) == node {
		return 0
	}
	return time.Duration(max(0, schema.ReplayDelay.Of(r, node).Get(s))) * time.Second
}

// requestPart applies the rules for clients and their requests.
type requestPart struct {
	replica.NopPart
	resource
	devices   *export.DeviceSet
	liftFence func(order symlinktree.Stamp)
}

func (p requestPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	f.Requests = &plan.RequestFacts{Fence: p.Fencing.Fence.State(), HasDevice: p.devices.Exists()}
}

func (p requestPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a := a.(type) {
	case plan.WaitForDisk:
		if eng := p.Engine(); eng != nil {
			eng.WaitForDisk(a.On)
		}
	case plan.LiftFence:
		p.liftFence(a.Order)
	case plan.ReserveDevice:
		p.devices.Reserve(a.Reason)
	default:
		return nil, false
	}
	return nil, true
}

// fusePart keeps the block devices of marsadm attach-fuse.
type fusePart struct {
	replica.NopPart
	devices *export.DeviceSet
	attach  []func()           // of the missing devices that this round has found
	detach  replica.Transition // of the unwanted device that this round has found
}

func (p *fusePart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	p.attach, p.detach = nil, nil
	if f.Busy == "" {
		p.attach, p.detach = p.devices.FuseSteps()
	}
	f.FuseMissing = len(p.attach) > 0
	f.FuseUnwanted = p.detach != nil
}

func (p *fusePart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a.(type) {
	case plan.AttachFuse:
		for _, attach := range p.attach {
			attach()
		}
		return nil, true
	case plan.DetachFuse:
		return p.detach, true
	}
	return nil, false
}

// snapshotPart lets the snapshots of users follow each round.
type snapshotPart struct {
	replica.NopPart
	keeper *snapshots.Keeper
}

func (p snapshotPart) Finish(*symlinktree.Snapshot, *plan.Facts, message.Set) { p.keeper.Wake() }

// verifyPart runs the scrubs, which compare the copies.
type verifyPart struct {
	replica.NopPart
	res      symlinktree.Resource
	verifier *scrub.Verifier
}

func (p verifyPart) Finish(s *symlinktree.Snapshot, f *plan.Facts, _ message.Set) {
	p.verifier.Round(s, leads(s, p.res, f))
}

func (p verifyPart) Busy() bool { return p.verifier.Busy() }
func (p verifyPart) Close()     { p.verifier.Close() }

// policyPart applies the retention and backup policy.
type policyPart struct {
	replica.NopPart
	policyController *archiver.PolicyController
}

func (p policyPart) Finish(s *symlinktree.Snapshot, _ *plan.Facts, _ message.Set) {
	p.policyController.Round(s)
}

// archivePart continues the archive.
type archivePart struct {
	replica.NopPart
	archiver *archiver.Archiver
}

func (p archivePart) Finish(*symlinktree.Snapshot, *plan.Facts, message.Set) { p.archiver.Round() }

// fetchPart copies the logs of other members.
type fetchPart struct {
	replica.NopPart
	fetcher *fetch.Fetcher
}

func (p fetchPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) { p.fetcher.Facts(f) }

func (p fetchPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a := a.(type) {
	case plan.Fetch:
		p.fetcher.Start(plan.FetchFact(a))
	case plan.StopFetch:
		p.fetcher.Stop()
	default:
		return nil, false
	}
	return nil, true
}

func (p fetchPart) Finish(*symlinktree.Snapshot, *plan.Facts, message.Set) { p.fetcher.Looked() }

// damagedEndPart tells the next round that a fetch has found a damaged record at the end of a copy.
type damagedEndPart struct {
	replica.NopPart
	step *step
	at   logfile.Position // see plan.Facts.DamagedEnd
}

// note records where the copy has to be truncated; see fetch.Config.Cut.
func (p *damagedEndPart) note(log logfile.Name, at int64) {
	if p.step.name == "" { // a transition can change the copy
		p.at = logfile.Position{Log: log, Offset: at}
	}
}

func (p *damagedEndPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) {
	f.DamagedEnd = p.at
}

func (p *damagedEndPart) Finish(*symlinktree.Snapshot, *plan.Facts, message.Set) {
	p.at = logfile.Position{}
}

// syncPart runs the initial sync and resyncs.
type syncPart struct {
	replica.NopPart
	syncer *resync.Syncer
	limit  func() (limit int, prefer []string)
}

func (p syncPart) Collect(_ *symlinktree.Snapshot, f *plan.Facts) { p.syncer.Facts(f) }

func (p syncPart) Execute(_ *symlinktree.Snapshot, a plan.Action) (replica.Transition, bool) {
	switch a := a.(type) {
	case plan.Sync:
		limit, _ := p.limit()
		p.syncer.Start(a, limit)
	case plan.StopSync:
		p.syncer.Stop()
	default:
		return nil, false
	}
	return nil, true
}

func (p syncPart) Busy() bool { return p.syncer.Running() }

// readRepairPart reads which ranges of the disk are defective, before an action can export them.
type readRepairPart struct {
	replica.NopPart
	replicas *repair.Replicas
}

func (p readRepairPart) Prepare(s *symlinktree.Snapshot) { p.replicas.Round(s) }

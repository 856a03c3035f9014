package autorole

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/remote"
	"mars/cluster/model/service"
	"mars/cluster/model/trust"
	"mars/cluster/plan"
	"mars/device"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/logfile"
	"mars/symlinktree"
)

// observation is what a round of the worker has read from the tree and the engine.
type observation struct {
	plan.RecordTreeState
	plan.RecordReplica
	group        int64 // the newest one that the tree names
	at           time.Time
	members      []listedMember
	usable       bool // the replica counts as a copy
	handsOver    bool // a live handover runs
	awaitsLayout bool // replay waits before a layout record
	trouble      trouble
	closing      closing
	logFailed    time.Time         // when a round has last found the log failed
	engine       *device.Engine    // the engine to which Instance belongs
	durable      logfile.Position  // the end of the durable log of a primary
	published    schema.RoleRecord // by this node, also before its start
}

// listedMember is another member of the resource.
type listedMember struct {
	node  string
	unfit string // why it gets no heartbeats
}

// trouble is a fault that keeps a designated member from serving properly. It counts as a failure after
// DiskGracePeriod.
type trouble struct {
	cause schema.TakeoverCause // "": there is none
	at    logfile.Position     // at which the recovery or the fsync of the log has stalled
	since time.Time
}

// observe reads the facts of a round. The goroutine of the worker is the only one that changes p.seen, so it needs no lock.
func (p *Part) observe(s *symlinktree.Snapshot, f *plan.Facts, step plan.StepFacts, r schema.RoleRecord) observation {
	last, own := &p.seen, schema.Role.Of(p.Res, p.Node).Get(s)
	o := observation{RecordTreeState: p.readTreeState(s, r), group: max(schema.Voters.Get(s).ID, own.Group), at: p.service.now(), published: own, engine: p.Engine()}
	var st device.Status
	o.Replayed = schema.Replay.Of(p.Res, p.Node).Get(s).Start()
	if f.Unconfirmed {
		o.Replayed = logfile.Position{}
	}
	if o.engine != nil {
		st = o.engine.Status()
		o.Instance = last.Instance
		if o.engine != last.engine {
			o.Instance = rand.Uint64() | 1
		}
		o.Replayed = logfile.Position{Log: f.Current, Offset: f.Ingested}
		o.Torn = min(f.TornAt, f.SizeOf(f.Current))
		o.durable = logfile.Position{Log: st.Current, Offset: st.LogDurable}
	}
	o.Logging = f.Mode == plan.ModeLogging
	o.MayServe = o.Logging || step.Promotes || (f.HeldInUse && !schema.Opened.Of(p.Res, p.Node).Exists(s))
	o.MayServe = o.MayServe || service.IsActive(s, p.Res, p.Node)
	_, incomplete := schema.CloneOf(s, p.Res)
	noStandbyMayContinue := f.Withheld || incomplete || f.LogState == plan.LogBypassed
	o.NeedsAlone = step.Bypasses || (o.Logging && noStandbyMayContinue)
	o.Remembers = own.Active() && own.Group == r.Group
	o.usable = !o.Logging && member.Read(s, p.Res, p.Node).HasContent()
	o.awaitsLayout = f.LayoutRecord != nil
	o.handsOver = o.Logging && schema.Serving.Of(p.Res, p.Node).Get(s).To != ""
	o.Unfit = p.checkFit(s, f, r.Holder)
	p.observeTrouble(&o, s, f, st)
	o.closing = p.observeClosing(s, f, o.at)
	o.DiskFails = o.trouble.cause == schema.CauseDisk
	if o.DiskFails {
		o.RestingEnd = p.restingEnd(s, f)
	}
	o.members = p.otherMembers(s)
	return o
}

// observeTrouble adds what keeps a designated member from serving, and since when.
func (p *Part) observeTrouble(o *observation, s *symlinktree.Snapshot, f *plan.Facts, st device.Status) {
	last := &p.seen
	o.logFailed = last.logFailed
	if st.Mode == device.LogFailed {
		o.logFailed = o.at
	} else if o.Logging && st.LogDurable == 0 && o.at.Sub(o.logFailed) < p.DiskGracePeriod/2 {
		st.Mode = device.LogFailed // the log that replaces it has yet to take a write
	}
	if o.Primary == p.Node && !f.Closing && schema.Attach.Of(p.Res, p.Node).Get(s) {
		o.trouble = troubleOf(f, f.Step, &st, o.usable)
	}
	o.trouble.since = last.trouble.since
	if o.trouble != last.trouble {
		o.trouble.since = o.at
	}
}

func (p *Part) otherMembers(s *symlinktree.Snapshot) (list []listedMember) {
	for _, node := range symlinktree.Members(s, p.Res) {
		switch {
		case node == p.Node:
		case trust.IsBackup(s, node):
			list = append(list, listedMember{node, "it is a backup node"})
		default:
			list = append(list, listedMember{node: node})
		}
	}
	return list
}

func (p *Part) readTreeState(s *symlinktree.Snapshot, r schema.RoleRecord) plan.RecordTreeState {
	settings, primary := schema.AutoFailover.Of(p.Res).Read(s), schema.Primary.Of(p.Res).Read(s)
	in := plan.RecordTreeState{Now: p.Tree.Clock().Now(), Settings: settings.V, SettingsStamp: settings.Stamp, Limits: failover.Limits(s, p.Res),
		Primary: primary.V, Designation: primary.Stamp, HolderLeft: r.Active() && r.Holder != "" && plan.HasLeft(s, p.Res, r.Holder)}
	in.Drained = lists.Filter(symlinktree.Members(s, p.Res), func(m string) bool { return failover.Drained(s, m) })
	in.Ranks = standbyRanks(s, p.Res)
	in.HolderDiskFails = r.Phase == schema.RoleReleased && diskstate.Of(s, p.Res, r.Holder).Lasting && remote.HandedOver(s, p.Res, r.Holder)
	in.InUse = r.Holder != "" && r.Holder != p.Node && remote.HasUser(s, p.Res, r.Holder)
	if primary.State == schema.Present {
		_, in.LossAccepted = failover.Accepted(s, p.Res, primary.V, schema.Replay.Of(p.Res, primary.V).Get(s).Log())
		in.OtherBranch = r.Holder == p.Node && primary.V != p.Node && history.Read(s, p.Res).Relate(primary.V, p.Node).Kind == history.Diverged
	}
	if order := schema.ClaimOrder.Of(p.Res, p.Node).Read(s); order.State == schema.Present && time.Duration(in.Now-order.Stamp) < failover.ClaimLife {
		in.Claim, in.ClaimStamp = order.V, order.Stamp
	}
	return in
}

// maxReason is the length at which the reason of a refusal is cut, in characters.
const maxReason = 160

// checkFit returns why this member could not replace the holder; "" if it could.
func (p *Part) checkFit(s *symlinktree.Snapshot, f *plan.Facts, holder string) string {
	if f.Mode == plan.ModeLogging && !f.Closing && !f.Unconfirmed {
		return "it is still primary"
	}
	why := p.ownState(s, f, holder).Why(member.Standby, member.Forbids)
	if why == "" { // the resource itself can forbid a promotion, as with a broken size
		if err := rules.CheckPrimary(s, rules.PrimaryInput{Res: p.Res, Host: p.Node, IgnoreSync: true}); err != nil {
			why = err.Error()
		}
	}
	return fmt.Sprintf("%.*s", maxReason, why)
}

// ownState returns the state of this member with the facts of this round, which its links show only afterwards.
func (p *Part) ownState(s *symlinktree.Snapshot, f *plan.Facts, holder string) member.State {
	state := member.In(s, p.Res).Following(cmp.Or(holder, p.Node)).State(p.Node)
	closed := f.Mode == plan.ModeDetached
	replayStopped := f.Damaged != "" || f.Tainted || !f.Unsynced.IsZero()
	state = state.Given(member.Stopping, f.Closing)
	state = state.Given(member.Unconfirmed, f.Unconfirmed)
	state = state.Given(member.Closed, closed)
	state = state.Given(member.CannotOpen, closed && state.Has(member.CannotOpen))
	state = state.Given(member.LogRefused, !f.RefusedLog.IsZero())
	state = state.Given(member.LogDamaged, f.Damage != nil)
	state = state.Given(member.ReplayStopped, replayStopped)
	if !f.OtherLog.IsZero() {
		state = state.Given(member.Diverged, true)
	}
	return state
}

// standbyRanks returns the rank of each member; nil if there is no choice between standbys.
func standbyRanks(s *symlinktree.Snapshot, r symlinktree.Resource) map[string]member.Rank {
	states := member.In(s, r).Others("")
	if len(states) < 3 {
		return nil
	}
	ranks := make(map[string]member.Rank, len(states))
	for _, state := range states {
		ranks[state.Host] = state.Rank(member.Standby)
	}
	return ranks
}

// troubleOf returns the trouble of a designated member, without its time.
func troubleOf(f *plan.Facts, step plan.StepFacts, st *device.Status, usable bool) trouble {
	logging := f.Mode == plan.ModeLogging
	switch {
	case st.DiskFailure != nil, f.Unconfirmed, f.Mode == plan.ModeDetached && step.Failed != "", !logging && !usable && f.Busy == "":
		return trouble{cause: schema.CauseDisk}
	case st.Mode == device.LogFailed, f.LogState == plan.LogLost, f.Damage != nil:
		return trouble{cause: schema.CauseLog}
	case !logging && step.Failed != "":
		return trouble{cause: schema.CauseLog, at: st.IngestEnd}
	case st.Mode == device.Logging && st.LogDurable < st.LogEnd:
		return trouble{cause: schema.CauseLog, at: logfile.Position{Log: st.Current, Offset: st.LogDurable}}
	}
	return trouble{}
}

package plan

import (
	"fmt"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Decision holds the inputs of Decide, what follows from them, and the actions chosen so far.
type Decision struct {
	Tree    *symlinktree.Snapshot
	Res     symlinktree.Resource
	Facts   Facts
	Self    MemberState
	History *history.History

	// Further links of this member and its resource.
	Expelled                  bool // the node was removed from the cluster
	Sizes                     diskstate.Sizes
	HasVolumes                bool  // see diskstate.HasVolumes
	ConsistentSize            int64 // see diskstate.ConsistentSize
	FetchOn, ReplayOn, SyncOn bool
	Invalidating              bool          // marsd invalidates the replica by itself, which suspends all switches
	Copied                    schema.Source // progress of the unfinished resync
	MaxNr                     int           // highest log number used
	Members                   []string
	Prefer                    []string // preferred sources of logs, most preferred first

	Device  RoleDevice
	Peers   Peers
	Primary string // the designated member; see designated
	Relay   string // the neighbour from which logs are fetched; see chooseRelay
	Forced  bool   // this node is designated, and may become primary with the logs that it has; see package failover
	// Facts.TornAt, Damaged and DamagedAt, corrected by what the writer of the log has published.
	TornAt    int64
	Damaged   string
	DamagedAt int64

	// ServiceHoldsRole is set while the service can need the device; see PlanService.
	ServiceHoldsRole bool

	Actions []Action
	Needs   RoleNeeds
	Busy    bool // a transition runs, or Preempt has added an action
}

// NewDecision reads the inputs of a decision.
func NewDecision(s *symlinktree.Snapshot, r symlinktree.Resource, in Facts) *Decision {
	node := in.Node
	own := ReadMemberState(s, r, node)
	return &Decision{
		Tree:    s,
		Res:     r,
		Facts:   in,
		Self:    own,
		History: history.Read(s, r),

		Expelled:       schema.Address.Of(node).Read(s).Deleted, // a missing link is no proof
		Sizes:          diskstate.ReadSizes(s, r, node),
		HasVolumes:     diskstate.HasVolumes(s, r, node),
		ConsistentSize: own.consistentSize,
		FetchOn:        schema.Connect.Of(r, node).Get(s) && !own.invalidating,
		ReplayOn:       schema.AllowReplay.Of(r, node).Get(s) && !own.invalidating,
		SyncOn:         schema.AllowSync.Of(r, node).Get(s) && !own.invalidating,
		Invalidating:   own.invalidating,
		Copied:         own.copied,
		MaxNr:          int(schema.MaxNr.Of(r).Get(s)),
		Members:        symlinktree.Members(s, r),
		Prefer:         schema.PreferredSources.Of(r, node).Get(s),

		Device:    RoleDeviceOf(&in),
		Peers:     PeersOf(&in),
		TornAt:    in.TornAt,
		Damaged:   in.Damaged,
		DamagedAt: in.DamagedAt,
		Busy:      in.Busy != "",
	}
}

// Emit adds an action.
func (d *Decision) Emit(a Action) { d.Actions = append(d.Actions, a) }

// EmitFirst adds an action before all that the decision has so far.
func (d *Decision) EmitFirst(a Action) { d.Actions = slices.Insert(d.Actions, 0, a) }

// Say publishes a message whose key tells programs enough.
func (d *Decision) Say(key, format string, args ...any) {
	d.Explain(key, message.Reason{}, format, args...)
}

// Explain publishes a message with its reason.
func (d *Decision) Explain(key string, why message.Reason, format string, args ...any) {
	d.Emit(Say{key, fmt.Sprintf(format, args...), why})
}

// Transition adds an action that changes the mode of the engine, unless another one is running or has just failed.
func (d *Decision) Transition(a Action) {
	if d.MayTransition() {
		d.Emit(a)
	}
}

// MayTransition reports whether no transition is running or has just failed.
func (d *Decision) MayTransition() bool { return !d.Busy && d.Facts.Holdoff == "" }

// Preempt adds an action after which the later planners must begin no transition: it is a transition itself, or it
// changes the links on which they rely. The caller has checked Busy.
func (d *Decision) Preempt(a Action) {
	d.Emit(a)
	d.Busy = true
}

// plans reports whether a decision has an action of type A so far.
func plans[A Action](d *Decision) bool {
	return slices.ContainsFunc(d.Actions, func(a Action) bool {
		_, ok := a.(A)
		return ok
	})
}

// StopFetch ends the subscription to a log, if there is one.
func (d *Decision) StopFetch() {
	if d.Facts.Fetch != nil && !plans[StopFetch](d) {
		d.Emit(StopFetch{})
	}
}

// StopSync stops the resync, if one runs.
func (d *Decision) StopSync() {
	if d.Facts.Syncing != "" && !plans[StopSync](d) {
		d.Emit(StopSync{})
	}
}

// IsPrimary reports whether a member has published that it is actual primary.
func (d *Decision) IsPrimary(peer string) bool { return schema.IsPrimary.Of(d.Res, peer).Get(d.Tree) }

// NextOwn returns the next log of a primary.
func (d *Decision) NextOwn() logfile.Name {
	return logfile.Name{Seq: d.Facts.Current.Seq + 1, Host: d.Facts.Node}
}

// OwnLogAfter returns the first log with data that this node has written after log.
func (d *Decision) OwnLogAfter(log logfile.Name) (next logfile.Name, ok bool) {
	for _, l := range d.Facts.Logs {
		writtenLater := l.Name.Host == d.Facts.Node && l.Name.Seq > log.Seq && l.Size > 0
		if writtenLater && (!ok || l.Name.Seq < next.Seq) {
			next, ok = l.Name, true
		}
	}
	return next, ok
}

// MemberStates returns the states of all members, as their links describe them.
func (d *Decision) MemberStates() *member.Resource {
	return member.In(d.Tree, d.Res).WithHistory(d.History)
}

// CompleteMembers returns the other members with a complete replica.
func (d *Decision) CompleteMembers() (list []string) {
	for _, s := range d.MemberStates().Others(d.Facts.Node) {
		if s.Disk() == member.Consistent && !s.HasAny(member.Unconfirmed, member.OtherDisk) {
			list = append(list, s.Host)
		}
	}
	return list
}

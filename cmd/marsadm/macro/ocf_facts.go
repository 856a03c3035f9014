package macro

import (
	"cmp"
	"slices"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/failover"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/remote"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// OCFFacts describe one resource on this node.
type OCFFacts struct {
	Member  bool
	Running bool          // marsd runs, or is being reloaded
	Silence time.Duration // since its last heartbeat
	Alone   bool          // there are other members, and marsd has reached none of them since its start

	Designated  bool
	Device      bool          // marsd has published the primary role or the device
	BlockDevice bool          // a published block device exists on this machine
	InUse       bool          // marsd has published that the device has clients
	Waiting     time.Duration // since the designation, the device or the volumes have changed
	Absent      string        // a volume without its device; empty if all have one, or there is only one

	Unusable string      // why the disk cannot serve; empty if it can
	Impaired string      // why the replica is only the last choice; empty if it is not
	Minor    OCFDemotion // a defect that ranks the replica only below those without one; zero: it has none
	DiskDown bool        // marsd continues without the disk
	LogsDown bool        // the file system of the logs has failed

	SplitBrain   bool // between any two members
	AutoFailover bool // marsd fails over automatically

	Primary OCFPrimary
	Lacks   int64         // bytes of the primary's log that are not here
	Loss    time.Duration // the time in which they were written; negative: unknown
	// Replicated: another reachable member that has a usable disk has all of the primary's log.
	// Fetching: such a member fetches the rest of it.
	Replicated, Fetching bool

	Opened     bool     // open-device or a live handover keeps the device open on a node
	OwnUsers   bool     // the device of the primary has users without a remote attachment, like a file system that Pacemaker has mounted
	Successors []string // with Opened, on the designated node: the members that a live handover accepts, the best first
}

// OCFDemotion is a promotion score between that of the last choice and that of a replica that is far behind.
type OCFDemotion struct {
	Score  int
	Reason string
}

// minorDefects returns the defects that a Demotion stands for, the gravest first. They cost no data and no time.
func minorDefects() []member.Defect {
	return lists.Filter(member.Defects(), func(d member.Defect) bool {
		return d >= member.Drained && d.On(member.Primary) == member.Demotes
	})
}

// demotionOf returns the score for the gravest minor defect of a member; zero if it has none.
func demotionOf(s member.State) OCFDemotion {
	for i, d := range minorDefects() {
		if s.Has(d) {
			return OCFDemotion{Score: min(scoreLastChoice+1+i, scoreFarBehind-1), Reason: d.Text()}
		}
	}
	return OCFDemotion{}
}

// OCFPrimary describes the designated primary, or the last one while none is designated.
type OCFPrimary struct {
	Host     string        // empty: there is none
	Local    bool          // it is this node
	Released bool          // no node is designated
	Stopped  bool          // its marsd has published its shutdown
	Silence  time.Duration // 0 while it is reachable
}

// ReadOCFFacts collects the facts about the resource of c on the node of c.
func ReadOCFFacts(c *status.Context) OCFFacts {
	r, node := c.Resource(), c.Node
	if !status.IsMember(c.Tree, c.Res, node) {
		return OCFFacts{}
	}
	members := member.In(c.Tree, r).SeenBy(c)
	own := ownState(c, members)
	p := readPrimary(c)
	f := OCFFacts{
		Member: true,
		// marsd publishes no heartbeats during a reload, so the lock counts, too.
		Running:     c.DaemonRuns() || (c.Daemon != nil && c.Daemon.Locked),
		Silence:     c.Contact(node).Silence,
		Alone:       alone(c),
		Designated:  c.Designated() == node,
		Device:      schema.DeviceOn.Of(c.Resource(), node).Get(c.Tree) || schema.IsPrimary.Of(c.Resource(), node).Get(c.Tree),
		BlockDevice: hasBlockDevice(c),
		InUse:       schema.OpenCount.Of(r, node).Get(c.Tree) != 0,
		Waiting:     min(age(c, schema.Primary.Of(r).Path), age(c, schema.DeviceOn.Of(c.Resource(), node).Path)),
		Unusable:    reason(c, own, member.NeedsDecision),
		Impaired:    impaired(c, own.Ignoring(minorDefects()...), p.Host),
		Minor:       demotionOf(own),
		DiskDown:    own.Has(member.DiskDown),
		LogsDown:    c.Daemon != nil && message.IsTreeBroken(c.Daemon.TreeFault.Reason),
		SplitBrain:  c.Split().Found,
		Primary:     p,
	}
	f.Absent = absentVolume(c)
	if f.Absent != "" { // a new volume gets its device after it was published
		f.Waiting = min(f.Waiting, age(c, schema.Size.Of(r).Path))
	}
	f.AutoFailover = failover.RecordApplies(c.Tree, r, status.Members(c.Tree, c.Res))
	f.OwnUsers = p.Host != "" && schema.OpenCount.Of(r, p.Host).Get(c.Tree) != 0 && !remote.IsDisklessClient(c.Tree, r, p.Host)
	f.Opened = len(remote.Attachments(c.Tree, r)) > 0
	if f.Opened && f.Designated {
		f.Successors = successors(c, members)
	}
	if !p.Local {
		f.Lacks = c.Amounts(node).FetchRest()
		if f.Lacks > 0 { // the time is that which failover compares with --max-loss
			f.Loss = rules.LostTime(c, rules.ReachOf(c.Tree, r, node, status.Members(c.Tree, c.Res)))
		}
	}
	for _, m := range status.Members(c.Tree, c.Res) {
		if m == node || m == p.Host || !keepsLogs(members.State(m)) {
			continue
		}
		f.Replicated = f.Replicated || c.Amounts(m).FetchRest() == 0
		f.Fetching = f.Fetching || schema.Connect.Of(c.Resource(), m).Get(c.Tree)
	}
	return f
}

// successors returns Facts.Successors. Among members with equal defects, the node of the newest remote attachment comes
// first, because a migration ends there.
func successors(c *status.Context, members *member.Resource) []string {
	r := c.Resource()
	list := lists.Filter(members.Successors(c.Node), func(m member.Candidate) bool {
		in := rules.PrimaryInput{Res: r, Host: m.Host, IgnoreSync: true, Live: true}
		return !m.Has(member.Unreachable) && rules.CheckPrimary(c.Tree, in) == nil
	})
	attachment := func(host string) uint64 {
		if o, _ := remote.AttachmentOn(c.Tree, r, host); !o.ReadOnly {
			return o.ID
		}
		return 0
	}
	slices.SortStableFunc(list, func(a, b member.Candidate) int {
		return cmp.Or(
			member.Compare(member.Primary, a.State, b.State),
			cmp.Compare(attachment(b.Host), attachment(a.Host)),
			member.CompareCandidates(a, b),
			cmp.Compare(c.Amounts(a.Host).FetchRest(), c.Amounts(b.Host).FetchRest()),
		)
	})
	return lists.Map(list, func(m member.Candidate) string { return m.Host })
}

func readPrimary(c *status.Context) OCFPrimary {
	host := cmp.Or(c.Designated(), schema.LastPrimary.Of(c.Resource()).Get(c.Tree))
	if !status.IsMember(c.Tree, c.Res, host) {
		return OCFPrimary{Released: c.Designated() == ""}
	}
	p := OCFPrimary{Host: host, Local: host == c.Node, Released: c.Designated() == ""}
	if !p.Local && c.Silent(host) {
		k := c.Contact(host)
		p.Stopped, p.Silence = k.Ended, k.Silence
	}
	return p
}

func age(c *status.Context, link string) time.Duration {
	e, _ := c.Tree.Entry(link)
	return c.Age(e.Stamp)
}

func alone(c *status.Context) bool {
	members := status.Members(c.Tree, c.Res)
	if c.Daemon == nil || c.Daemon.Measured == nil || len(members) < 2 {
		return false
	}
	for _, m := range members {
		if m != c.Node && !c.Daemon.Measured.Silent[m].AtLeast {
			return false
		}
	}
	return true
}

// ownState returns the state of this node without what passes by itself, like a stopped marsd or a closed disk during a
// reload. Each change of a score makes Pacemaker compute the placement again.
func ownState(c *status.Context, members *member.Resource) member.State {
	s := members.State(c.Node).Ignoring(member.Unreachable, member.Closed)
	if c.HasDisk(c.Node) != "1" {
		s = s.Given(member.CannotOpen, true)
	}
	if c.Node == c.Designated() { // its history is the one that counts
		s = s.Ignoring(member.Diverged, member.MissesUnlogged)
	}
	return s
}

// keepsLogs reports whether a failover could get the log from another member, even if that must not be promoted itself.
func keepsLogs(s member.State) bool {
	_, unusable := s.Ignoring(member.BackupNode, member.Protected).Gravest(member.Primary, member.NeedsDecision)
	return !unusable
}

// impaired returns why the replica of this node is a worse primary than others, or a handover to it would be refused.
func impaired(c *status.Context, own member.State, primary string) string {
	if why := reason(c, own, member.Demotes); why != "" {
		return why
	}
	if primary != "" && primary != c.Node && own.Replication() == history.Unknown {
		return "the history cannot be compared with that of the primary"
	}
	// Without a reachable primary, the promotion is a failover, which needs less.
	in := rules.PrimaryInput{Res: c.Resource(), Host: c.Node, IgnoreSync: true, FetchPaused: true, Force: primary == "" || c.Silent(primary)}
	if err := rules.CheckPrimary(c.Tree, in); err != nil {
		return err.Error()
	}
	return ""
}

// hasBlockDevice reports whether the block device of any volume exists. It looks at the machine, because the links stay
// after a crash.
func hasBlockDevice(c *status.Context) bool {
	return exists(c, schema.BlockDevice.Of(c.Resource(), c.Node).Get(c.Tree)) ||
		slices.ContainsFunc(c.Volumes(c.Node), func(v status.VolumeReport) bool { return v.Block != nil && exists(c, *v.Block) })
}

func exists(c *status.Context, device string) bool {
	return device != "" && device != symlinktree.NoHost && (c.Resolve == nil || c.Resolve(device) != "")
}

// absentVolume returns a volume without its device, if the resource has several; else "". If one volume has a block
// device, a socket is not enough for the others.
func absentVolume(c *status.Context) string {
	list := c.Volumes(c.Node)
	blocks := hasBlockDevice(c)
	if len(list) < 2 {
		return ""
	}
	// The first volume comes last, because it counts as present only with all others.
	for _, v := range slices.Concat(list[1:], list[:1]) {
		if !v.Present {
			return v.DeviceName
		}
		if blocks && (v.Block == nil || !exists(c, *v.Block)) {
			return v.DeviceName
		}
	}
	return ""
}

package rules

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/internal/takeover"
	"mars/logfile"
	"mars/symlinktree"
)

// Method is the way in which a failover makes its host primary.
type Method string

// The methods of a failover.
const (
	Unchanged Method = "none"     // the host is primary already
	Handover  Method = "handover" // the old primary gives the role up, and no write is lost
	Takeover  Method = "takeover" // without the old primary, with all that the other members have
)

// FailoverInput has what a failover depends on beside the tree.
type FailoverInput struct {
	Silent  []string       // the members that do not answer
	Force   bool           // pass over a primary that answers, and over writes that a member cannot send
	MaxLoss *time.Duration // nil: no limit
}

// Failover is the plan for the failover of one resource. Only a takeover has the fields after Old.
type Failover struct {
	Method Method
	Old    string // the member that had the role; empty if none is known
	Reach
	// FetchFirst is set if the host fetches up to End before it is designated. Otherwise marsd does so afterwards,
	// because the designated member has written no log, and the others do not follow beyond its position.
	FetchFirst bool
	LostTime   time.Duration // see LostTime
	Silence    time.Duration // of the old primary; 0 if it answers, or was never heard
	// Unknown has one sentence for each member that may have writes of which the tree does not tell.
	Unknown []string
	// WithSilent is the part of Lost, in bytes, that silent members other than the old primary have.
	WithSilent int64
	// SyncMode is set if the old primary was in mode sync. KeepsConfirmed is set if that guarantees that no write is lost
	// that a FLUSH has confirmed.
	SyncMode, KeepsConfirmed bool
	// unwitnessed is set if marsd of this node did not run at the last contact with the old primary. That may have
	// written for a long time since.
	unwitnessed bool
}

// PlanFailover decides how the host of c becomes primary, or refuses. For a handover the checks of CheckPrimary and
// CheckPositions remain to be made. The plan of a takeover is also valid with the refusal of its loss.
func PlanFailover(c *status.Context, in FailoverInput) (Failover, error) {
	t, r, host := c.Tree, c.Resource(), c.Host
	f := Failover{Old: OldPrimary(t, r)}
	if Serves(t, r, host) {
		f.Method = Unchanged
		return f, nil
	}
	answers := func(m string) bool {
		return m != "" && !slices.Contains(in.Silent, m) && !status.Unconfirmed(t, string(r), m)
	}
	reach, written := ReachOf(t, r, host, in.Silent), leaderHasWritten(t, r)
	if err := checkBranch(t, r, host, f.Old); err != nil {
		return f, err
	}
	if !written && answers(f.Old) && !isPrimary(t, r, f.Old) && Has(t, r.DataPath(reach.Writer)) {
		f.Old = reach.Writer // the designated member still waits for the writes of that one
		if err := checkBranch(t, r, host, f.Old); err != nil {
			return f, err
		}
	}
	// No handover is possible in a split brain, but the last primary can go on with its own branch.
	if f.Old == host && !status.DetectSplit(t, string(r)).Found || f.Old != host && answers(f.Old) && !in.Force {
		f.Method = Handover
		return f, nil
	}
	for _, m := range status.Members(t, string(r)) {
		if m != host && answers(m) && isPrimary(t, r, m) && (!in.Force || m != reach.Writer) {
			return f, refusal.InUse.New(fmt.Sprintf("close its device; or, to go on with its data, on %s: marsadm failover %s", m, r), "%s answers and is still primary", m)
		}
	}
	if err := checkTakeover(t, r, host); err != nil {
		return f, err
	}
	if delay := Value(t, r.TodoPath(host, symlinktree.ReplayDelay)); symlinktree.Switch(delay) && beforeFork(t, r, host, reach.Writer, reach.End) {
		return f, refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0, then again", r), "%s has to replay past the fork of a split brain first, but replays only what is %s s old", host, delay)
	}
	f.Method, f.Reach, f.FetchFirst, f.LostTime = Takeover, reach, written, LostTime(c, reach)
	f.describeUnknown(c, in.Silent)
	if err := checkLeastLoss(t, r, host, f, in); err != nil {
		return f, err
	}
	return f, checkLoss(r, f, in.MaxLoss)
}

// describeUnknown fills in the fields about the silent members.
func (f *Failover) describeUnknown(c *status.Context, silent []string) {
	t, r := c.Tree, c.Resource()
	f.Unknown = unknownWrites(c, f.Old, silent)
	if !slices.Contains(silent, f.Old) {
		return
	}
	f.Silence = c.Contact(f.Old).Silence.Round(time.Millisecond)
	f.WithSilent = f.Lost - ReachOf(t, r, c.Host, []string{f.Old}).Lost
	mode, err := symlinktree.ParseSyncMode(Value(t, r.ActualPath(f.Old, symlinktree.SyncModeLink)))
	degraded, _ := symlinktree.ParseStamp(Value(t, r.ActualPath(f.Old, symlinktree.SyncDegradedLink)))
	f.SyncMode = err == nil && mode.Members > 0 && mode.Patience == 0
	f.KeepsConfirmed = f.SyncMode && degraded == 0 && f.Fuller == "" && !f.Unlogged && missingConfirmers(t, r, c.Host, f.Old, silent) < mode.Members
	if d := c.Daemon; d != nil && d.Measured != nil {
		f.unwitnessed = d.Measured.Silent[f.Old].AtLeast && !f.KeepsConfirmed && !SteppedDown(t, r, f.Old)
	}
}

// timePending reports whether LostTime still includes the time of logs that will be fetched before it is checked.
func (f Failover) timePending() bool { return f.FetchFirst && f.Fetch > 0 && f.Silence > 0 }

// Serves reports whether host is the designated and the actual primary.
func Serves(t status.Tree, r symlinktree.Resource, host string) bool {
	return isPrimary(t, r, host) && Value(t, r.PrimaryPath()) == host
}

// AsPrimary returns the changes of the tree by which host has become the only primary.
func AsPrimary(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	batch := []change.Op{change.Set(r.PrimaryPath(), host)}
	for _, m := range status.Members(t, string(r)) {
		batch = append(batch, change.Set(r.ActualPath(m, "is-primary"), symlinktree.SwitchValue(m == host)))
	}
	return batch
}

func isPrimary(t status.Tree, r symlinktree.Resource, host string) bool {
	return symlinktree.Switch(Value(t, r.ActualPath(host, "is-primary")))
}

// ForceHint returns the commands that make a member primary with exactly the logs that it has.
func ForceHint(r symlinktree.Resource) string {
	return fmt.Sprintf("marsadm pause-fetch %s; marsadm primary --force %s; marsadm resume-fetch %s", r, r, r)
}

// checkBranch refuses a replica on a branch that has lost an earlier failover. No force overrides this.
func checkBranch(t status.Tree, r symlinktree.Resource, host, old string) error {
	rel := history.Read(t, r).Relate(host, old)
	if old == "" || rel.Kind != history.Diverged {
		return nil
	}
	return refusal.WouldLoseData.New(
		fmt.Sprintf("run it on a member that follows %s; marsadm invalidate %s makes %s one. To go back to this branch instead: %s", old, r, host, ForceHint(r)),
		"%s is on another branch than %s, and a failover would discard the branch of %s: %s", host, old, old, rel.Reason)
}

// checkTakeover refuses a host that cannot serve the history of the resource. Paused fetch and replay are resumed.
func checkTakeover(t status.Tree, r symlinktree.Resource, host string) error {
	resumed := change.After(t, PlanResume(t, r, host)...)
	if err := CheckPrimary(resumed, PrimaryInput{Res: r, Host: host, IgnoreSync: true}); err != nil {
		return err
	}
	if err := checkSynced(t, r, host); err != nil {
		return err
	}
	if code := Value(t, r.ActualPath(host, "replay-code")); symlinktree.LeadingInt(code) < 0 {
		return refusal.New(fmt.Sprintf("run it on another member; or, to go on without the rest of the log: %s", ForceHint(r)),
			"replay has stopped on %s with an error: %s", host, status.ErrnoText(code))
	}
	return nil
}

// checkLeastLoss refuses, unless forced, to lose writes that a host has which answers.
func checkLeastLoss(t status.Tree, r symlinktree.Resource, host string, f Failover, in FailoverInput) error {
	force := fmt.Sprintf("; marsadm failover --force %s goes on without them", r)
	switch m := f.Fuller; {
	case in.Force:
	case m != "" && !isAttached(t, r, m):
		return refusal.WouldLoseData.New(fmt.Sprintf("on %s: marsadm up %s, then again", m, r)+force, "%s has writes that %s lacks, but its disk is detached", m, host)
	case m != "":
		return refusal.WouldLoseData.New("run it on "+m+force, "%s has writes that %s lacks and cannot fetch", m, host)
	case (f.Lost > 0 || f.Unlogged) && status.LostPrimary(t, r) == f.Old && f.Old != "" && !slices.Contains(in.Silent, f.Old):
		return refusal.WouldLoseData.New(fmt.Sprintf("marsadm why %s tells how to keep them", r)+force,
			"the old disk of %s, which was installed again or restored, may have writes that no other member has", f.Old)
	}
	return nil
}

// checkLoss refuses a takeover whose known loss is above the limit, or cannot be measured in time. nil is no limit.
func checkLoss(r symlinktree.Resource, f Failover, limit *time.Duration) error {
	hint := fmt.Sprintf("bring %s back, or accept the loss: marsadm failover %s", OrMissing(f.Old), r)
	switch {
	case limit == nil:
	case f.unwitnessed && f.Silence > *limit:
		return refusal.WouldLoseData.New(hint, "the loss cannot be measured: the last news of %s are %s old, and marsd did not run here all that time",
			f.Old, f.Silence.Round(time.Second))
	case f.LostTime < 0 || f.LostTime > *limit && (*limit == 0 || !f.timePending()):
		return refusal.WouldLoseData.New(hint, "it would lose %s, and the limit is %s", f.lossText(), *limit)
	}
	return nil
}

// SteppedDown reports whether old has given up the role on an order, so that it cannot have written since.
func SteppedDown(t status.Tree, r symlinktree.Resource, old string) bool {
	order, _ := t.Entry(r.PrimaryPath())
	return order.Value != old && !isPrimary(t, r, old) && Value(t, r.ActualPath(old, symlinktree.LogRecovered)) != "0" &&
		Value(t, r.ActualPath(old, symlinktree.KnownOrder)) == order.Stamp.String()
}

// unknownWrites describes the writes that may exist beside those that the tree tells of.
func unknownWrites(c *status.Context, old string, silent []string) (list []string) {
	t, r := c.Tree, c.Resource()
	for _, m := range status.Members(t, c.Res) {
		switch k := c.Contact(m); {
		case m == c.Host:
		case !slices.Contains(silent, m):
			if isPrimary(t, r, m) && openClients(t, r, m) > 0 {
				list = append(list, fmt.Sprintf("%s still serves its clients: all that they write from now on", m))
			}
		case m == old && SteppedDown(t, r, old):
		case m == old && k.Heard:
			list = append(list, fmt.Sprintf("what %s has written since shortly before its last contact, %s ago", m, k.Silence.Round(time.Second)))
		case m == old:
			list = append(list, fmt.Sprintf("all writes of %s: there was no contact so far", m))
		default:
			list = append(list, fmt.Sprintf("whether %s, which does not answer, has more", m))
		}
	}
	return list
}

// missingConfirmers counts the hosts that may have confirmed the last FLUSH of old, and whose logs host does not get. A
// member that has left, or that has begun a full sync, does not have these logs any more.
func missingConfirmers(t status.Tree, r symlinktree.Resource, host, old string, silent []string) (n int) {
	for _, m := range hostsWithDisk(t, r) {
		data, _ := t.Entry(r.DataPath(m))
		if m != old && m != host && (data.IsDeleted() || slices.Contains(silent, m) || !isAttached(t, r, m) || checkSynced(t, r, m) != nil) {
			n++
		}
	}
	return n
}

// hostsWithDisk returns the members, and the former members of which the tree still has the tombstone.
func hostsWithDisk(t status.Tree, r symlinktree.Resource) (hosts []string) {
	entries := t.List(r.Dir())
	if all, ok := t.(interface {
		Dir(string) []symlinktree.Entry
	}); ok { // with tombstones
		entries = all.Dir(r.Dir())
	}
	for _, e := range entries {
		if m, ok := symlinktree.HostOf(path.Base(e.Path), "data"); ok {
			hosts = append(hosts, m)
		}
	}
	return hosts
}

// lossText describes the known loss.
func (f Failover) lossText() string {
	var parts []string
	if f.Lost > 0 {
		text := fmt.Sprintf("%d bytes of log (%s)", f.Lost, status.HumanNumber(float64(f.Lost)))
		switch {
		case f.timePending():
			text += ", of a time that is known after the fetch"
		case f.LostTime > 0:
			text += ", written within " + status.SpanText(max(0.1, f.LostTime.Seconds()))
		}
		parts = append(parts, text)
	}
	if f.Unlogged {
		parts = append(parts, "writes of unknown size that are in no log (emergency mode)")
	}
	return strings.Join(parts, ", and ")
}

// Statement tells what a takeover loses, in lines.
func (f Failover) Statement() []string {
	lines := []string{"known loss: none (0 bytes, 0 s)"}
	if text := f.lossText(); text != "" {
		lines[0] = "known loss: " + text
	}
	if f.WithSilent > 0 {
		lines = append(lines, status.SizeText(f.WithSilent)+" of them are on a replica that does not answer")
	}
	for _, text := range f.Unknown {
		lines = append(lines, "unknown: "+text)
	}
	if f.KeepsConfirmed {
		lines = append(lines, "mode sync: no write is lost that a FLUSH has confirmed")
	} else if f.SyncMode {
		lines = append(lines, "mode sync: writes that a FLUSH has confirmed can be lost, because a member that confirms is missing")
	}
	return lines
}

// PlanResume turns on fetch and replay of host, where they are off.
func PlanResume(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	fetch, _ := PlanSetSwitch(t, r, host, symlinktree.SwitchConnect, true, false)
	replay, _ := PlanSetSwitch(t, r, host, symlinktree.SwitchAllowReplay, true, false)
	return append(fetch, replay...)
}

// PlanTakeover designates host, accepts the loss of all writes after end, and lets the services follow.
func PlanTakeover(t status.Tree, r symlinktree.Resource, host string, end logfile.Position) []change.Op {
	batch := append(PlanDesignate(t, r, host), change.Set(r.TodoPath(host, takeover.AcceptLoss), end.String()))
	if ServicesMove(t, r) {
		batch = append(batch, change.Set(r.SystemdWantPath(), host))
	}
	return batch
}

// PlanForce is the batch of primary --force. With fetch paused it accepts the loss of all logs that are not here. With
// fetch on, the force is about a damaged own log or another disk, and marsd still waits for the other members.
func PlanForce(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	batch := PlanDesignate(t, r, host)
	if at, known := history.Read(t, r).Stands(host); known && !symlinktree.Switch(Value(t, r.TodoPath(host, symlinktree.SwitchConnect))) {
		batch = append(batch, change.Set(r.TodoPath(host, takeover.AcceptLoss), at.String()))
	}
	return batch
}

// NotFetched returns what host lacks for a takeover that ends at end, "" if it has all. In a split brain it also has to
// replay up to that log: as the designated member it would stop at the fork.
func NotFetched(t status.Tree, r symlinktree.Resource, host string, end logfile.Position, silent []string) string {
	x := ReachOf(t, r, host, silent)
	if x.Has.Log.Seq < end.Log.Seq || x.Has.Log == end.Log && x.Has.Offset < end.Offset {
		return fmt.Sprintf("%s are still to be fetched from %s", status.SizeText(x.Fetch), Words(x.Sources))
	}
	if beforeFork(t, r, host, x.Writer, end) {
		return "replay has not passed the fork of a split brain"
	}
	return ""
}

// beforeFork reports whether a branch leaves the history of writer between the position of host and end.
func beforeFork(t status.Tree, r symlinktree.Resource, host, writer string, end logfile.Position) bool {
	h := history.Read(t, r)
	at, _ := h.Stands(host)
	return at.Log.Seq < end.Log.Seq && slices.ContainsFunc(h.Hosts(), func(m string) bool {
		fork := h.Relate(m, writer)
		return fork.Kind == history.Diverged && at.Log.Seq <= fork.Common.Log.Seq
	})
}

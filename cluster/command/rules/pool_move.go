package rules

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in pool*.go decides where replicas in pools are placed, and when they are moved, replaced or released. It
// does no I/O; package ops and marsd carry the plans out.

// Move is the request to replace the replica of a host by a new one in a pool.
type Move struct {
	From string // "": the new replica is a further one
	To   string // "": the node with most space
	Pool string // "": as the policy of the resource says

	OrEvacuated bool // see pool.Request

	Live     bool          // the primary role leaves From while the device is open
	MaxPause time.Duration // of that handover; 0: the default
}

// CheckLive refuses the options of a live move before its copy, which can take long.
func CheckLive(m Move) error {
	switch {
	case !m.Live && m.MaxPause != 0:
		return refusal.Usage("--max-pause needs --live")
	case m.MaxPause != 0 && m.MaxPause < MinMaxPause:
		return refusal.Usage("--max-pause must be at least %v", MinMaxPause)
	}
	return nil
}

// HasReplica reports whether host is a member, is placed, or is being replaced.
func HasReplica(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	concerns := func(x schema.PlacedReplica) bool { return x.Host == host || x.Replaces == host }
	return schema.Disk.Of(r, host).Exists(t) || slices.ContainsFunc(schema.Placed.Of(r).Get(t).Replicas, concerns)
}

// MoveTarget returns the host that replaces m.From by an unfinished move; "" if there is no such move. The opposite of
// an unfinished move cancels it.
func MoveTarget(t symlinktree.Reader, r symlinktree.Resource, m Move) (string, error) {
	for _, x := range schema.Placed.Of(r).Get(t).Replicas {
		switch oldStays := schema.Disk.Of(r, x.Replaces).Exists(t); {
		case x.Replaces == "", !oldStays && (x.Host == m.From || x.Left): // the new replica needs a replacement itself
		case x.Left && x.Host != m.From:
			return "", refusal.New(fmt.Sprintf("marsadm move %s %s %s cancels it", r, x.Host, x.Replaces),
				"%s has left before the move from %s had finished", x.Host, x.Replaces)
		case x.Replaces == m.From && cmp.Or(m.To, x.Host) == x.Host:
			return x.Host, nil
		case x.Host == m.From && cmp.Or(m.To, x.Replaces) == x.Replaces:
			return x.Replaces, nil
		default:
			return "", refusal.New(exclusion.MoveHint(t, r, x), "the move from %s to %s has not finished", x.Replaces, x.Host)
		}
	}
	return "", nil
}

// CheckMovable refuses to take the replica from a host if that could lose data. node runs the command.
func CheckMovable(t symlinktree.Reader, r symlinktree.Resource, host, node string, silent, force bool) error {
	split := awaitedSplit(t, r)
	if schema.GivenUp(t, r, host) || loss.RejoinExpected(t, r, host) {
		split = status.DetectSplit(t, string(r))
	}
	switch {
	case !schema.Size.Of(r).Exists(t):
		return refusal.New(fmt.Sprintf("marsadm delete-resource %s, and create it again", r),
			"its creation has not finished")
	case !schema.Disk.Of(r, host).Exists(t):
		return nil
	case silent && schema.Primary.Of(r).Is(t, host):
		return refusal.New(fmt.Sprintf("first, on another member: marsadm failover %s", r),
			"its primary %s does not answer", host)
	case silent && !force:
		return refusal.New("bring it back; or --force, which leaves its disk there", "%s does not answer", host)
	case !silent && split.Found:
		return refusal.WouldLoseData.New(splitHint(t, r, "resolve it first", host),
			"split brain between %s and %s", split.Host1, split.Host2)
	case trust.IsBackup(t, host): // it cannot request a move itself
		return CheckUnprotected(t, r, host, "leave it")
	case host != node && schema.Protected.Of(r, host).Get(t):
		return refusal.New("run the command on "+host, "%s protects its recovery window of %s, so no other node can move its replica", host, r)
	}
	return nil
}

// PlanMove returns the placement with a new replica, which is the last one, or refuses.
func PlanMove(t symlinktree.Reader, r symlinktree.Resource, offers []pool.Offer, m Move,
	newID func() string) (schema.Placement, error) {
	p := schema.Placed.Of(r).Get(t)
	offers = slices.DeleteFunc(offers, func(o pool.Offer) bool { return o.Host == m.From })
	q := pool.FurtherReplica(t, r, offers, nil)
	q.Pool = cmp.Or(m.Pool, q.Pool)
	q.OrEvacuated = m.OrEvacuated
	if m.From == "" {
		q.Spread = "" // a further replica cannot make the spread worse
	}
	taken := append(status.Peers(t, string(r)), m.From)
	for _, x := range pool.Replicas(t, r) {
		taken = append(taken, x.Host)
		if x.Host != m.From {
			q.Taken = append(q.Taken, input.Lookup(schema.Pool.Of(x.Host, x.Pool).Get(t).Labels, q.Spread))
		}
	}
	if m.To != "" {
		q.Nodes = []string{m.To}
	}
	if slices.Contains(taken, m.To) {
		if _, unfinished := membership.Beginning(t, r, m.To); unfinished && !schema.Disk.Of(r, m.To).Exists(t) {
			return p, refusal.Exists.New(fmt.Sprintf("on %s: marsadm leave-resource %s cancels that", m.To, r), "%s has not finished joining it", m.To)
		}
		return p, refusal.Exists.New("name another node", "%s is a member or a guest already", m.To)
	}
	return addReplica(t, r, offers, q, schema.PlacedReplica{Replaces: m.From, Retention: retentionOf(t, r, m.From)}, newID)
}

// retentionOf returns the retention of the first of the hosts that has one.
func retentionOf(t symlinktree.Reader, r symlinktree.Resource, hosts ...string) string {
	for _, host := range hosts {
		if window, keeps := schema.Retained.Of(r, host).Lookup(t); keeps {
			return window.Policy().String()
		}
	}
	return ""
}

// addReplica chooses the pool of a new replica, and returns the placement with that as its last one.
func addReplica(t symlinktree.Reader, r symlinktree.Resource, offers []pool.Offer, q pool.Request, added schema.PlacedReplica,
	newID func() string) (schema.Placement, error) {
	p := schema.Placed.Of(r).Get(t)
	if _, err := FindSyncSource(t, r, ""); err != nil {
		return p, err
	}
	if err := CheckRequest(t, q); err != nil {
		return p, err
	}
	if err := checkPrimaryHasDisk(t, r); err != nil {
		return p, err
	}
	// An unfinished move must not block the replacement of a missing copy.
	harmless := func(op exclusion.Operation) bool { return added.Queued && op.Kind == exclusion.Move }
	if err := checkRunning(t, r, exclusion.Move, harmless); err != nil {
		return p, err
	}
	chosen, err := ChooseReplicas(offers, q, newID)
	if err != nil {
		return p, err
	}
	added.Host = chosen[0].Host
	added.Pool = chosen[0].Pool
	added.ID = chosen[0].ID
	added.Added = true
	p.Replicas = append(withoutHost(p.Replicas, added.Host), added)
	return p, CheckPlacementText(r, p)
}

// checkPrimaryHasDisk refuses a new replica that could not begin its copy.
func checkPrimaryHasDisk(t symlinktree.Reader, r symlinktree.Resource) error {
	p := schema.Primary.Of(r).Get(t)
	if why := status.AttachError(t, r, p); why != "" {
		return refusal.New(fmt.Sprintf("first, on another member: marsadm primary %s", r), "its primary %s cannot open its disk%s", p, why)
	}
	return nil
}

func withoutHost(list []schema.PlacedReplica, host string) []schema.PlacedReplica {
	return slices.DeleteFunc(list, func(x schema.PlacedReplica) bool { return x.Host == host })
}

// PlanEndMove takes host out of the placement. With release its node deletes its pool disks.
func PlanEndMove(t symlinktree.Reader, r symlinktree.Resource, host string, release bool) (batch []change.Op) {
	link := schema.Placed.Of(r)
	p := link.Get(t)
	if old, placed := p.On(host); placed && release && !schema.Release.Of(r, old.ID).Exists(t) {
		batch = append(batch, planReleaseDisks(r, old, old.ID))
	}
	p.Replicas = withoutHost(p.Replicas, host)
	for i, stays := range p.Replicas {
		batch = append(batch, DeleteAll(t, schema.Release.Of(r, stays.ID).Path)...) // of a move that is cancelled
		if stays.Replaces != "" {
			p.Replicas[i].Replaces = ""
			p.Replicas[i].Retention = ""
			p.Replicas[i].Transfer = ""
			p.Replicas[i].Relieve = false
		}
	}
	batch = append(batch, DeleteAll(t, schema.PoolReport.Of(r, host).Path)...)
	end := change.Set(link.To(p))
	if len(p.Replicas) == 0 {
		end = change.Delete(link.Path)
	}
	return append(append(batch, end), DeleteAll(t, schema.MoveEnd.Of(r).Path)...)
}

// PlanReleaseMoved releases the pool disks of a member that is about to leave. That counts from PlanEndMove on. Disks of
// volumes that a failover has left behind stay, because no other member has them.
func PlanReleaseMoved(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	old, placed := schema.Placed.Of(r).Get(t).On(host)
	if !placed || !pool.Joined(t, r, old) {
		return nil
	}
	order := schema.ReleasedDisks{Host: host, Pool: old.Pool, Only: old.ID}
	for _, v := range schema.Layout.Of(r).Get(t).Volumes() {
		if n, _ := pool.NameOf(diskstate.VolumeDisk(t, r, host, v).Path); n.Token != "" {
			order.Only += " " + n.Token
		}
	}
	return []change.Op{change.Set(schema.Release.Of(r, old.ID).To(order))}
}

// IsCancellation reports whether a move is the opposite of an unfinished one.
func IsCancellation(t symlinktree.Reader, r symlinktree.Resource, m Move) bool {
	from, _ := schema.Placed.Of(r).Get(t).On(m.From)
	return from.Replaces != "" && from.Replaces == m.To
}

// hasNoConsistentVolume reports whether the member host needs a full resync before any of its volumes can be used.
func hasNoConsistentVolume(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return NeedsSync(t, r, host) && diskstate.ConsistentSize(t, r, host) == 0
}

// NeedsComparison reports whether a move would delete pool disks with a complete copy that the new replica was not
// compared with. If the two differ, a majority has to have confirmed the new one.
func NeedsComparison(t symlinktree.Reader, r symlinktree.Resource, m Move) bool {
	if !pool.IsMember(t, r, m.From) || IsCancellation(t, r, m) || hasNoConsistentVolume(t, r, m.From) {
		return false
	}
	from := member.Read(t, r, m.From).OwnVerdict()
	to := member.Read(t, r, m.To).OwnVerdict()
	outvoted := from.Order == to.Order && from.Outcome == schema.CopyDifferent && to.Outcome == schema.CopyEqual
	return to.Equal == 0 || to.Defect.Kind != "" || (from.Equal != to.Equal && !outvoted)
}

// PlanChangeReplica changes the entry of a host in the placement, if it has one.
func PlanChangeReplica(t symlinktree.Reader, r symlinktree.Resource, host string, edit func(*schema.PlacedReplica)) []change.Op {
	p := schema.Placed.Of(r).Get(t)
	i := slices.IndexFunc(p.Replicas, func(x schema.PlacedReplica) bool { return x.Host == host })
	if i < 0 {
		return nil
	}
	edit(&p.Replicas[i])
	return []change.Op{change.Set(schema.Placed.Of(r).To(p))}
}

// PlanMovedProtection protects the recovery window of a replica that has replaced a protected one.
func PlanMovedProtection(t symlinktree.Reader, r symlinktree.Resource, replica schema.PlacedReplica) []change.Op {
	link := schema.Protect.Of(r, replica.Host)
	if !replica.Protect || replica.Replaces != "" || link.Exists(t) || schema.Primary.Of(r).Is(t, replica.Host) {
		return nil
	}
	return []change.Op{change.Set(link.To(true))}
}

// PlanKeepMoved undoes the PlanReleaseMoved of an interrupted move. The member may have written since.
func PlanKeepMoved(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	if old, placed := schema.Placed.Of(r).Get(t).On(host); placed {
		return DeleteAll(t, schema.Release.Of(r, old.ID).Path)
	}
	return nil
}

// CancelsUnusable reports whether a move cancels another one whose new replica is not usable yet. Then nothing can be lost,
// whatever state the other members are in.
func CancelsUnusable(t symlinktree.Reader, r symlinktree.Resource, m Move) bool {
	from, _ := schema.Placed.Of(r).Get(t).On(m.From)
	var unusable bool
	if schema.Disk.Of(r, m.From).Exists(t) {
		unusable = hasNoConsistentVolume(t, r, m.From)
	} else {
		unusable = !pool.WasUsed(t, r, from)
	}
	return IsCancellation(t, r, m) && unusable && OldPrimary(t, r) != m.From
}

// Keeper returns the member that has to be up to date before the replica of m.From is removed. That is m.To. For a
// forced cancellation it is the primary, because the node that the move has tried to replace can be dead.
func Keeper(t symlinktree.Reader, r symlinktree.Resource, m Move, force bool) string {
	from, _ := schema.Placed.Of(r).Get(t).On(m.From)
	primary := schema.Primary.Of(r).Get(t)
	if force && from.Replaces == m.To && primary != m.From && schema.Disk.Of(r, primary).Exists(t) {
		return primary
	}
	return m.To
}

// CheckReplacement refuses to remove a replica unless the one on host can replace it.
func CheckReplacement(t symlinktree.Reader, r symlinktree.Resource, host string, silent []string) error {
	primary := schema.Primary.Of(r).Get(t)
	for _, h := range []string{host, primary} {
		if slices.Contains(silent, h) {
			return refusal.New("bring it back, and repeat the command", "%s does not answer", h)
		}
	}
	if err := CheckAllDisks(t, r, host); err != nil {
		return err
	}
	return CheckSynced(t, r, host)
}

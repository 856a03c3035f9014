package rules

import (
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/history"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// The code in role*.go decides whether a member may become primary, by a handover or a failover, and what data that
// would lose. It does no I/O; package ops carries the plans out.

// PrimaryInput has what the preconditions of a handover depend on beside the tree.
type PrimaryInput struct {
	Res               symlinktree.Resource
	Host              string
	Force, IgnoreSync bool
	LongAgo           symlinktree.Stamp // a host whose last heartbeat is older does not count as syncing
	AcceptLack        bool              // the host may lack volumes, as with Force
	FetchPaused       bool              // check as if fetch were paused
	Live              bool              // devices stay open
	BypassesOld       bool              // a forced failover: the old primary cannot be the source of a resync
}

// CheckPrimary checks everything that can be checked before a handover begins. Each change of the primary role calls
// it, whether marsadm, a cluster manager or marsd starts that.
func CheckPrimary(t symlinktree.Reader, in PrimaryInput) error {
	if err := checkNextPrimary(t, in); err != nil || !in.Live {
		return err
	}
	if err := CheckVotersAnswer(t, in.Res, in.Host); err != nil {
		return err
	}
	return checkOpenDevices(t, in.Res, in.Host)
}

// AllowsHandover reports whether a handover may run beside an operation. CheckPrimary judges the resyncs, and the next
// primary continues a request for pool disks.
func AllowsHandover(op exclusion.Operation) bool { return op.Kind == exclusion.Sync || op.Host == "" }

// MayReturn reports whether the primary role can return to old, because host is designated and has not become primary.
func MayReturn(t symlinktree.Reader, r symlinktree.Resource, host, old string) bool {
	waits := schema.Primary.Of(r).Is(t, host) && !schema.IsPrimary.Of(r, host).Get(t)
	return waits && old != host && status.IsMember(t, string(r), old) && !DiskFails(t, r, old)
}

// checkNextPrimary refuses a host that cannot become primary.
func checkNextPrimary(t symlinktree.Reader, in PrimaryInput) error {
	r, h := in.Res, in.Host
	if err := CheckMayServe(t, r, h); err != nil {
		return err
	}
	old := OldPrimary(t, r)
	if size := schema.Size.Of(r).Read(t); size.State != schema.Present {
		return refusal.New(fmt.Sprintf("marsadm why %s tells what it was; then ln -sfn BYTES %s in the root of the tree",
			r, schema.Size.Of(r).Path), "its size link is broken: %q", size.Text)
	}
	if n := history.Read(t, r).Highest(""); old != h && n >= logfile.MaxSeq {
		return refusal.New("let its disk become a resource of another name",
			"the log numbers of %s are used up (%d), and a new primary needs one", r, n)
	}
	if err := checkOwnStorage(t, in, old); err != nil {
		return err
	}
	if old != h {
		if err := checkUsable(t, r, h, in.Force || in.AcceptLack); err != nil {
			return err
		}
		if err := checkOthersSynced(t, in, old); err != nil {
			return err
		}
	}
	if err := checkSwitchesOn(t, in); err != nil {
		return err
	}
	if in.Force || old == "" || old == h || status.LostPrimary(t, r) == old {
		return nil
	}
	if why := ReplayError(t, r, h); why != "" {
		if err := checkNotOutdated(t, r, h); err != nil {
			return err
		}
		if in.BypassesOld {
			return replayStopped(h, why, elsewhereOrForce(r))
		}
		byHand := fmt.Sprintf("look at marsadm view %s; marsadm invalidate %s copies everything again", r, r)
		return replayStopped(h, why, splitHint(t, r, byHand, h))
	}
	return nil
}

// replayStopped is the refusal of a host whose replay has stopped with an error.
func replayStopped(host, why, hint string) error {
	return refusal.New(hint, "replay has stopped on %s with an error: %s", host, why)
}

// elsewhereOrForce is the hint for a host whose replay has stopped, if no primary is left to copy the data from.
func elsewhereOrForce(r symlinktree.Resource) string {
	return "run it on another member; or, to go on without the rest of the log: " + ForceHint(r)
}

// checkOwnStorage refuses a host whose disk or log is faulty, unless force accepts that. Force for another purpose needs
// a paused fetch, unless it ends the wait at a start.
func checkOwnStorage(t symlinktree.Reader, in PrimaryInput, old string) error {
	r, h := in.Res, in.Host
	at, _ := status.OwnDamage(t, r, h)
	other := status.OtherDisk(t, string(r), h)
	if other && (!in.Force || old != h) {
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s does not have its own disk: what %s has written is not there", h, h)
	}
	intact := at == "" && !other
	fetches := !in.FetchPaused && schema.Connect.Of(r, h).Get(t)
	if in.Force && intact && fetches && AwaitedMembers(t, r, h) == "" {
		byHand := fmt.Sprintf("marsadm failover %s loses least; "+
			"to go on with only the logs that are here: marsadm pause-fetch %s; marsadm primary --force %s", r, r, r)
		return refusal.WouldLoseData.New(splitHint(t, r, byHand, h),
			"a forced handover may lose data and is refused while fetch is on")
	}
	if !in.Force && at != "" {
		return refusal.WouldLoseData.New(fmt.Sprintf("see marsadm view %s for what would be lost; "+
			"then make a member primary that has it, or discard it: marsadm primary --force %s", r, r),
			"the log of %s is damaged at %s", h, at)
	}
	if disk := diskstate.Of(t, r, h); disk.Lasting && old != h && !in.Force {
		return refusal.New(fmt.Sprintf("choose another member, or repair the disk: marsadm why %s", r), "the disk of %s is %s", h, disk.Kind)
	}
	return nil
}

// checkSwitchesOn refuses a host that is detached or paused. With force its fetch may be paused.
func checkSwitchesOn(t symlinktree.Reader, in PrimaryInput) error {
	r, h := in.Res, in.Host
	for _, sw := range []struct {
		link     schema.Flag
		cmd, off string
	}{
		{schema.Attach, "attach", "the disk is detached"}, {schema.Connect, "resume-fetch", "fetching is paused"},
		{schema.AllowReplay, "resume-replay", "replay is paused"},
	} {
		mayBeOff := in.Force && sw.link == schema.Connect
		if !sw.link.Of(r, h).Get(t) && !mayBeOff {
			return refusal.New(fmt.Sprintf("marsadm %s %s (or marsadm up %s)", sw.cmd, r, r), "%s on %s", sw.off, h)
		}
	}
	return nil
}

// checkOthersSynced refuses a handover while another member has an unfinished resync, which would start over. It does
// not if the disk of the old primary fails: then the handover is more important. See also yieldsToHandover.
func checkOthersSynced(t symlinktree.Reader, in PrimaryInput, old string) error {
	if in.Force || in.IgnoreSync || DiskFails(t, in.Res, old) {
		return nil
	}
	// A resync has no source if no primary is designated, or if that has to be copied itself, for example because the
	// device has grown meanwhile. Then no resync continues before another host is primary.
	oldNeedsSync := old != "" && !schema.IsPrimary.Of(in.Res, old).Get(t) && NeedsSync(t, in.Res, old)
	if schema.Primary.Of(in.Res).Is(t, symlinktree.NoHost) || oldNeedsSync {
		return nil
	}
	return checkRunning(t, in.Res, exclusion.Handover, func(op exclusion.Operation) bool {
		heard, known := schema.Time.Of(op.Host).Lookup(t)
		silent := !known || heard < in.LongAgo // a host that has been unreachable for long does not count as syncing
		waits := waitsForDisk(t, in.Res, op.Host) || schema.CopyStopped.Of(in.Res, op.Host).Get(t)
		takesPart := op.Host == in.Host || op.Host == old
		return op.Kind != exclusion.Sync || takesPart || silent || waits || yieldsToHandover(t, in.Res, op.Host)
	})
}

// yieldsToHandover reports whether the resync of host keeps its dirty bitmap with the next primary, or is one that no
// administrator has asked for.
func yieldsToHandover(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	incremental := schema.Resync.Of(r, host).Exists(t)
	automatic := schema.SpareKeptState.Of(r, host).Is(t, schema.SparedByMarsd)
	return incremental || automatic
}

// PlanDesignate makes host the designated primary, and stores the one before it in prev-primary.
func PlanDesignate(t symlinktree.Reader, r symlinktree.Resource, host string) []change.Op {
	designation := Designation{Host: host}
	if last, ok := schema.LastPrimary.Of(r).Lookup(t); ok && last != host {
		designation.Previous = last
	}
	return designation.Links(r)
}

// PlanRelease removes the designation. Its stamp is only just newer than that of the old value, so that a designation that is made
// elsewhere at the same time wins.
func PlanRelease(t symlinktree.Reader, r symlinktree.Resource) []change.Op {
	e, _ := t.Entry(schema.Primary.Of(r).Path)
	return []change.Op{change.SetAt(schema.Primary.Of(r).Path, symlinktree.NoHost, change.JustAfter(e.Stamp))}
}

// CheckReachable refuses a handover from an unreachable primary.
func CheckReachable(t symlinktree.Reader, r symlinktree.Resource, old string, dead []string) error {
	for _, h := range dead {
		if h == old && !schema.IsPrimary.Of(r, old).Is(t, false) {
			return refusal.WouldLoseData.New(
				fmt.Sprintf("restore it or its network; or, if its latest data may be lost: marsadm failover %s", r),
				"its primary %s is unreachable", old)
		}
	}
	return nil
}

// CheckDesignationAnswered refuses a handover from an unreachable member whose answer to its designation has not
// arrived. That member can be primary by now.
func CheckDesignationAnswered(t symlinktree.Reader, r symlinktree.Resource, dead []string) error {
	p := schema.Primary.Of(r).Read(t)
	stillServes := func(m string) bool { return !slices.Contains(dead, m) && schema.IsPrimary.Of(r, m).Get(t) }
	if slices.ContainsFunc(symlinktree.Members(t, r), stillServes) {
		return nil // the designated member waits for its demotion
	}
	if !slices.Contains(dead, p.V) || schema.IsPrimary.Of(r, p.V).Read(t).Stamp >= p.Stamp ||
		schema.Alive.Of(p.V).Is(t, false) || !schema.Attach.Of(r, p.V).Get(t) {
		return nil
	}
	return refusal.WouldLoseData.New(
		fmt.Sprintf("restore it or its network; or, if its latest data may be lost: marsadm failover %s", r),
		"%s is designated and unreachable, and can have become primary", p.V)
}

// CheckDesignated returns an error if another command has designated a different host than expected. It aborts the
// waits for a role change.
func CheckDesignated(t symlinktree.Reader, r symlinktree.Resource, expected string) error {
	if p := schema.Primary.Of(r).Get(t); p != expected {
		return refusal.New(fmt.Sprintf("marsadm view %s; to move the primary role again, repeat the command when %s has it", r, p),
			"%s has been designated meanwhile", OrMissing(p))
	}
	return nil
}

// Units returns the units of a resource. Without a stop unit the start unit is stopped.
func Units(t symlinktree.Reader, r symlinktree.Resource) (start, stop string) {
	start = schema.StartUnit.Of(r).Get(t)
	stop = schema.StopUnit.Of(r).Get(t)
	if stop == "" {
		stop = start
	}
	return start, stop
}

// TemplatesMove reports whether units of templates follow the primary: the resource has some, and the link with their host.
func TemplatesMove(t symlinktree.Reader, r symlinktree.Resource) bool {
	start, _ := Units(t, r)
	return start != "" && schema.SystemdWant.Of(r).Exists(t)
}

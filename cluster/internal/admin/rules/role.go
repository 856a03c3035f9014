package rules

import (
	"fmt"

	"mars/cluster/history"
	"mars/cluster/internal/admin/change"
	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/state/exclusion"
	"mars/cluster/internal/volumes/growth"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// PrimaryInput has what the preconditions of a handover depend on beside the tree.
type PrimaryInput struct {
	Res               symlinktree.Resource
	Host              string
	Force, IgnoreSync bool
	LongAgo           symlinktree.Stamp // a host whose last heartbeat is older does not sync
	AcceptLack        bool              // the host may lack volumes, as with Force
	FetchPaused       bool              // check as if fetch were paused
}

// OldPrimary returns the last host with the role: the designated one, else the one in the link last-primary, else the writer of the
// newest log if there is only one.
func OldPrimary(t status.Tree, r symlinktree.Resource) string {
	// A value that names no member will be overwritten.
	if p := schema.Primary.Of(r).Get(t); p != "" && p != symlinktree.NoHost && status.IsMember(t, string(r), p) {
		return p
	}
	if p, ok := schema.LastPrimary.Of(r).Lookup(t); ok && schema.Disk.Of(r, p).Exists(t) {
		return p
	}
	best, owner := 0, ""
	for _, m := range status.Members(t, string(r)) {
		rep, ok := schema.Replay.Of(r, m).Lookup(t)
		if !ok {
			continue
		}
		switch {
		case rep.Seq > best:
			best, owner = rep.Seq, rep.Origin
		case rep.Seq == best && rep.Origin != owner:
			owner = ""
		}
	}
	if owner != "" && !schema.Disk.Of(r, owner).Exists(t) {
		return ""
	}
	return owner
}

// NoPrimaryHint returns the advice for a resource without a primary. The last primary can take the role again, except in
// a split brain.
func NoPrimaryHint(t status.Tree, r symlinktree.Resource) string {
	if last := OldPrimary(t, r); last != "" && !status.DetectSplit(t, string(r)).Found {
		return fmt.Sprintf("on %s: marsadm primary %s", last, r)
	}
	return fmt.Sprintf("marsadm why %s", r)
}

// CheckPrimary checks everything that can be checked before a handover begins.
func CheckPrimary(t status.Tree, in PrimaryInput) error {
	r, h := in.Res, in.Host
	if err := checkMayServe(t, r, h); err != nil {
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
	at, _ := status.OwnDamage(t, r, h)
	other := status.OtherDisk(t, string(r), h)
	if other && (!in.Force || old != h) {
		return refusal.New(fmt.Sprintf("marsadm why %s", r), "%s does not have its own disk: what %s has written is not there", h, h)
	}
	if in.Force && at == "" && !other && !in.FetchPaused && schema.Connect.Of(r, h).Get(t) {
		return refusal.WouldLoseData.New(fmt.Sprintf("marsadm failover %s loses least; "+
			"to go on with only the logs that are here: marsadm pause-fetch %s; marsadm primary --force %s", r, r, r),
			"a forced handover may lose data and is refused while fetch is on")
	}
	if !in.Force && at != "" {
		return refusal.WouldLoseData.New(fmt.Sprintf("see marsadm view %s for what would be lost; "+
			"then make a member primary that has it, or discard it: marsadm primary --force %s", r, r),
			"the log of %s is damaged at %s", h, at)
	}
	if old != h {
		if err := checkUsable(t, r, h, in.Force || in.AcceptLack); err != nil {
			return err
		}
		if err := checkOthersSynced(t, in, old); err != nil {
			return err
		}
	}
	for _, sw := range []struct {
		link     schema.Flag
		cmd, off string
	}{
		{schema.Attach, "attach", "the disk is detached"}, {schema.Connect, "resume-fetch", "fetching is paused"},
		{schema.AllowReplay, "resume-replay", "replay is paused"},
	} {
		if !sw.link.Of(r, h).Get(t) && !(in.Force && sw.link == schema.Connect) {
			return refusal.New(fmt.Sprintf("marsadm %s %s (or marsadm up %s)", sw.cmd, r, r), "%s on %s", sw.off, h)
		}
	}
	if in.Force || old == "" || old == h || status.LostPrimary(t, r) == old {
		return nil
	}
	if why := ReplayError(t, r, h); why != "" {
		return refusal.New(fmt.Sprintf("look at marsadm view %s; marsadm invalidate %s copies everything again", r, r),
			"replay has stopped on %s with an error: %s", h, why)
	}
	return nil
}

// checkSynced refuses to make an inconsistent disk primary. --force does not override this.
func checkSynced(t status.Tree, r symlinktree.Resource, host string) error {
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := status.Unsynced(t, r, host); err != nil {
		return refusal.New(fmt.Sprintf("wait until it is: marsadm view %s; no --force overrides this", r), "%v", err)
	}
	if lacks := growth.Lacks(t, r, host); len(lacks) > 0 { // its replay has not reached their addition
		return refusal.New(fmt.Sprintf("wait until it is copied: marsadm view %s", r), "%s lacks the volume %s", host, DeviceNames(r, lacks))
	}
	return nil
}

// checkOthersSynced refuses a handover while another member has an unfinished sync, which would start over. It does not if the disk of
// the old primary fails: then the handover is more important.
func checkOthersSynced(t status.Tree, in PrimaryInput, old string) error {
	if in.Force || in.IgnoreSync || DiskFails(t, in.Res, old) {
		return nil
	}
	// A sync has no source if no primary is designated, or if that has to be copied itself, for example because the device has grown
	// meanwhile. Then no sync continues before another host is primary.
	if schema.Primary.Of(in.Res).Is(t, symlinktree.NoHost) ||
		old != "" && !schema.IsPrimary.Of(in.Res, old).Get(t) && NeedsSync(t, in.Res, old) {
		return nil
	}
	return checkRunning(t, in.Res, exclusion.Handover, func(op exclusion.Operation) bool {
		heard, known := schema.Time.Of(op.Host).Lookup(t)
		silent := !known || heard < in.LongAgo // a host that has been silent for long does not sync
		waits := waitsForDisk(t, in.Res, op.Host) || schema.CopyStopped.Of(in.Res, op.Host).Get(t)
		return op.Kind != exclusion.Sync || op.Host == in.Host || op.Host == old || silent || waits
	})
}

// DiskFails reports whether a disk of host gives errors, or cannot be opened.
func DiskFails(t status.Tree, r symlinktree.Resource, host string) bool {
	return schema.DiskError.Of(r, host).Get(t) < 0 || status.DiskFault(t, r, host) != "" || status.AttachError(t, r, host) != ""
}

// CheckPositions returns nothing if a handover from old to host loses no write: both are at the same position of the same history.
// missing is what the wait still needs; err is a reason that does not go away by waiting.
func CheckPositions(t status.Tree, r symlinktree.Resource, old, host string) (missing string, err error) {
	if schema.HasEmergency.Of(r, host).Get(t) {
		return "", refusal.New("free space there, and wait until that is over", "the space for logs on %s is used up", host)
	}
	if s := status.DetectSplit(t, string(r)); s.Found {
		return "", refusal.WouldLoseData.New(
			fmt.Sprintf("decide for one side: marsadm primary --force %s there, marsadm invalidate %s on the others", r, r),
			"split brain between %s and %s: %s", s.Host1, s.Host2, s.Reason)
	}
	if w := status.BehindHole(t, string(r), host); w != "" {
		return "", refusal.WouldLoseData.New(fmt.Sprintf("when %s logs again: marsadm invalidate %s; "+
			"to go on with the old version: marsadm pause-fetch %s; marsadm primary --force %s", w, r, r, r),
			"the disk of %s is older than what %s has written without a log (emergency mode)", host, w)
	}
	members := replayMembers(t, r)
	if len(members) < 2 || old == host {
		return "", nil
	}
	if v := schema.ReplayDelay.Of(r, host).Get(t); v > 0 {
		return "", refusal.New(fmt.Sprintf("marsadm set-replay-delay %s 0, then again", r), "%s replays only what is %d s old", host, v)
	}
	if why := ReplayError(t, r, host); why != "" {
		return "", refusal.New(fmt.Sprintf("look at marsadm view %s", r), "replay has stopped on %s with an error: %s", host, why)
	}
	h := history.Read(t, r)
	if old == "" {
		for _, m := range members[1:] {
			if h.Relate(members[0], m).Kind != history.Equal {
				return fmt.Sprintf("%s and %s are not at the same position yet", members[0], m), nil
			}
		}
		return "", nil
	}
	end, _ := h.Stands(old)
	stuck := ReplayError(t, r, old) != "" || NeedsSync(t, r, old)
	if stuck && !schema.IsPrimary.Of(r, old).Get(t) && h.Relate(host, old).Kind == history.Ahead {
		return "", nil // old was designated before, but cannot become primary, and host is further
	}
	if status.OtherDisk(t, string(r), old) {
		return lacksPublished(t, r, old, host, end.Log.Seq), nil
	}
	if schema.LogRecovered.Of(r, old).Is(t, false) {
		if why := status.AttachError(t, r, old); why != "" {
			return "", refusal.WouldLoseData.New(
				fmt.Sprintf("give %s its disk back; or, if its last writes may be lost: %s", old, ForceHint(r)),
				"%s cannot open its disk, so the end of its log is unknown%s", old, why)
		}
		return fmt.Sprintf("%s has not found the end of its own log yet", old), nil
	}
	version := func(h string) string { return schema.Version.Of(r, end.Log.Seq, h).Text(t) }
	ours := schema.Replay.Of(r, host).Text(t)
	for _, x := range [][2]string{{handoverPosition(t, r, old, end), ours}, {version(old), version(host)}} {
		if x[0] != x[1] || x[0] == "" {
			return fmt.Sprintf("%s stands at %s, %s at %s", old, OrMissing(x[0]), host, OrMissing(x[1])), nil
		}
	}
	if rel := h.Relate(host, old); rel.Kind != history.Equal {
		return fmt.Sprintf("%s is %s compared with %s", host, rel.Kind, old), nil
	}
	if next, ok := h.Begun(end); ok {
		return fmt.Sprintf("%s follows, and neither %s nor %s has replayed it", next, old, host), nil
	}
	return "", nil
}

// handoverPosition returns the replay link that the new primary needs for a handover: that of the old one. If the disk of the old primary
// is missing or refuses writes, its replay link stays behind, and the end of its log counts instead.
func handoverPosition(t status.Tree, r symlinktree.Resource, old string, end logfile.Position) string {
	at := schema.Replay.Of(r, old).Read(t)
	missing := !schema.IsAttached.Of(r, old).Get(t) && status.AttachError(t, r, old) != ""
	if at.State == schema.Present && (missing || schema.DiskError.Of(r, old).Get(t) < 0) {
		return symlinktree.Replay{Seq: end.Log.Seq, Origin: end.Log.Host, Min: end.Offset}.String()
	}
	return at.Text
}

// PlanDesignate makes host the designated primary, and stores the one before it in prev-primary.
func PlanDesignate(t status.Tree, r symlinktree.Resource, host string) []change.Op {
	var batch []change.Op
	if last, ok := schema.LastPrimary.Of(r).Lookup(t); ok && last != host {
		batch = append(batch, change.Set(schema.PrevPrimary.Of(r).To(last)))
	}
	return append(batch, change.Set(schema.Primary.Of(r).To(host)), change.Set(schema.LastPrimary.Of(r).To(host)))
}

// PlanRelease removes the designation. Its stamp is only just newer than that of the old value, so that a designation that is made
// elsewhere at the same time wins.
func PlanRelease(t status.Tree, r symlinktree.Resource) []change.Op {
	e, _ := t.Entry(schema.Primary.Of(r).Path)
	return []change.Op{change.SetAt(schema.Primary.Of(r).Path, symlinktree.NoHost, change.JustAfter(e.Stamp))}
}

// CheckReachable refuses a handover from an unreachable primary.
func CheckReachable(t status.Tree, r symlinktree.Resource, old string, dead []string) error {
	for _, h := range dead {
		if h == old && !schema.IsPrimary.Of(r, old).Is(t, false) {
			return refusal.WouldLoseData.New(
				fmt.Sprintf("restore it or its network; or, if its latest data may be lost: marsadm failover %s", r),
				"its primary %s is unreachable", old)
		}
	}
	return nil
}

// CheckDesignated returns an error if another command has designated a different host than expected. It ends waits for the role.
func CheckDesignated(t status.Tree, r symlinktree.Resource, expected string) error {
	if p := schema.Primary.Of(r).Get(t); p != expected {
		return refusal.New(fmt.Sprintf("marsadm view %s; to move the role again, repeat the command when %s has it", r, p),
			"%s has been designated meanwhile", OrMissing(p))
	}
	return nil
}

package adm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"mars/cluster/history"
	"mars/cluster/status"
	"mars/cmd/internal/macro"
	"mars/logfile"
	"mars/symlinktree"
)

func roleVerbs() []verb {
	return []verb{
		{name: "primary", args: "RES", help: "take over the role of the primary; --force: without the old one, after pause-fetch", res: oneRes, each: primary},
		{name: "secondary", args: "RES", help: "give up the role of the primary", res: oneRes, each: secondary},
	}
}

// primaryInput has what the preconditions of a handover depend on beside the tree.
type primaryInput struct {
	res               symlinktree.Resource
	host              string
	force, ignoreSync bool
	now               symlinktree.Stamp
	window            time.Duration
	fetchPaused       bool // check as if fetch were paused
}

// oldPrimary returns the last host with the role: the designated one, else the one in the link last-primary, else the writer of the
// newest log if there is only one.
func oldPrimary(t status.Tree, r symlinktree.Resource) string {
	// A value that names no member will be overwritten.
	if p, _ := t.Get(r.PrimaryPath()); p != "" && p != symlinktree.NoHost && status.IsMember(t, string(r), p) {
		return p
	}
	if p, ok := t.Get(r.LastPrimaryPath()); ok && has(t, r.DataPath(p)) {
		return p
	}
	best, owner := 0, ""
	for _, m := range status.Members(t, string(r)) {
		v, _ := t.Get(r.ReplayPath(m))
		rep, err := symlinktree.ParseReplay(v)
		if err != nil {
			continue
		}
		switch {
		case rep.Seq > best:
			best, owner = rep.Seq, rep.Origin
		case rep.Seq == best && rep.Origin != owner:
			owner = ""
		}
	}
	if owner != "" && !has(t, r.DataPath(owner)) {
		return ""
	}
	return owner
}

// checkPrimary checks everything that can be checked before a handover begins. It is pure.
func checkPrimary(t status.Tree, in primaryInput) error {
	r, h := in.res, in.host
	on := func(path string) bool { v, _ := t.Get(path); return symlinktree.Switch(v) }
	old := oldPrimary(t, r)
	if v, _ := t.Get(r.SizePath()); symlinktree.CheckValue(r.SizePath(), v) != nil {
		return refuse(fmt.Sprintf("marsadm why %s tells what it was; then ln -sfn BYTES %s in the root of the tree", r, r.SizePath()), "its size link is broken: %q", v)
	}
	if n := history.Read(t, r).Highest(""); old != h && n >= logfile.MaxSeq {
		return refuse("let its disk become a resource of another name", "the log numbers of %s are used up (%d), and a new primary needs one", r, n)
	}
	at, _ := status.OwnDamage(t, r, h)
	other := status.OtherDisk(t, string(r), h)
	if other && (!in.force || old != h) {
		return refuse(fmt.Sprintf("marsadm why %s", r), "%s does not have its own disk: what %s has written is not there", h, h)
	}
	if in.force && at == "" && !other && !in.fetchPaused && on(r.TodoPath(h, symlinktree.SwitchConnect)) {
		return refuse(fmt.Sprintf("to accept that loss: marsadm pause-fetch %s; marsadm primary --force %s", r, r),
			"a forced handover may lose data and is refused while fetch is on")
	}
	if !in.force && at != "" {
		return refuse(fmt.Sprintf("see marsadm view %s for what would be lost; then make a member primary that has it, or give it up: marsadm primary --force %s", r, r),
			"the own log of %s is damaged at %s", h, at)
	}
	if old != h {
		if err := checkSynced(t, r, h); err != nil {
			return err
		}
		if err := checkOthersSynced(t, in, old); err != nil {
			return err
		}
	}
	for _, sw := range []struct{ name, cmd, off string }{
		{symlinktree.SwitchAttach, "attach", "the disk is detached"}, {symlinktree.SwitchConnect, "resume-fetch", "fetching is paused"}, {symlinktree.SwitchAllowReplay, "resume-replay", "replay is paused"},
	} {
		if !on(r.TodoPath(h, sw.name)) && !(in.force && sw.name == symlinktree.SwitchConnect) {
			return refuse(fmt.Sprintf("marsadm %s %s (or marsadm up %s)", sw.cmd, r, r), "%s on %s", sw.off, h)
		}
	}
	if in.force || old == "" || old == h || status.LostPrimary(t, r) == old {
		return nil
	}
	if code, _ := t.Get(r.ActualPath(h, "replay-code")); macro.Number(code) < 0 {
		return refuse(fmt.Sprintf("look at marsadm view %s; marsadm invalidate %s copies everything again", r, r),
			"replay has stopped on %s with an error: %s", h, status.ErrnoText(code))
	}
	return nil
}

// checkSynced refuses to make an inconsistent disk primary. --force does not override this.
func checkSynced(t status.Tree, r symlinktree.Resource, host string) error {
	if err := checkConfirmed(t, r, host); err != nil {
		return err
	}
	if err := status.Unsynced(t, r, host); err != nil {
		return refuse(fmt.Sprintf("wait until it is: marsadm view %s; no --force overrides this", r), "%v", err)
	}
	return nil
}

// checkOthersSynced refuses a handover while another member has an unfinished sync, which would start over. It does not if the disk of
// the old primary fails: then the handover is more important.
func checkOthersSynced(t status.Tree, in primaryInput, old string) error {
	if in.force || in.ignoreSync || diskFails(t, in.res, old) {
		return nil
	}
	// If the designated primary has to be copied itself, for example because the device has grown meanwhile, it is no source: no sync
	// continues before another host is primary.
	if v, _ := t.Get(in.res.ActualPath(old, "is-primary")); old != "" && !symlinktree.Switch(v) && needsSync(t, in.res, old) {
		return nil
	}
	for _, m := range status.Members(t, string(in.res)) {
		if m == in.host || m == old || !needsSync(t, in.res, m) {
			continue
		}
		v, _ := t.Get(symlinktree.ActualPath(m, "time"))
		if s, err := symlinktree.ParseStamp(v); err != nil || time.Duration(in.now-s) > 2*in.window {
			continue // a host that has been silent for long does not sync
		}
		return refuse("wait until it has finished, or --ignore-sync", "%s is still syncing, and a handover would restart its sync", m)
	}
	return nil
}

func diskFails(t status.Tree, r symlinktree.Resource, host string) bool {
	v, _ := t.Get(r.ActualPath(host, "disk-error"))
	return macro.Number(v) < 0 || status.DiskFault(t, r, host) != ""
}

// checkPositions returns nothing if a handover from old to host loses no write: both are at the same position of the same history.
// missing is what the wait still needs; err is a reason that does not go away by waiting.
func checkPositions(t status.Tree, r symlinktree.Resource, old, host string) (missing string, err error) {
	if v, _ := t.Get(r.ActualPath(host, "has-emergency")); symlinktree.Switch(v) {
		return "", refuse("free space there, and wait until that is over", "the space for logs on %s is used up", host)
	}
	if s := status.DetectSplit(t, string(r)); s.Found {
		return "", refuse(fmt.Sprintf("decide for one side: marsadm primary --force %s there, marsadm invalidate %s on the others", r, r),
			"split brain between %s and %s: %s", s.Host1, s.Host2, s.Reason)
	}
	if w := status.BehindHole(t, string(r), host); w != "" {
		return "", refuse(fmt.Sprintf("when %s logs again: marsadm invalidate %s; to go on with the old version: marsadm pause-fetch %s; marsadm primary --force %s", w, r, r, r),
			"the disk of %s is older than what %s has written without a log (emergency mode)", host, w)
	}
	members := replayMembers(t, r)
	if len(members) < 2 || old == host {
		return "", nil
	}
	if v, _ := t.Get(r.TodoPath(host, symlinktree.ReplayDelay)); macro.Number(v) > 0 {
		return "", refuse(fmt.Sprintf("marsadm set-replay-delay %s 0, then again", r), "%s replays only what is %s s old", host, v)
	}
	if v, _ := t.Get(r.ActualPath(host, "replay-code")); macro.Number(v) < 0 {
		return "", refuse(fmt.Sprintf("look at marsadm view %s", r), "replay has stopped on %s with an error: %s", host, status.ErrnoText(v))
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
	leads, _ := t.Get(r.ActualPath(old, "is-primary"))
	if v, _ := t.Get(r.ActualPath(old, "replay-code")); macro.Number(v) < 0 && !symlinktree.Switch(leads) && h.Relate(host, old).Kind == history.Ahead {
		return "", nil // old was designated before, but its replay has stopped at an error, and host is further
	}
	if status.OtherDisk(t, string(r), old) {
		return lacksPublished(t, r, old, host, end.Log.Seq), nil
	}
	if v, _ := t.Get(r.ActualPath(old, symlinktree.LogRecovered)); v == "0" {
		if why := status.AttachError(t, r, old); why != "" {
			return "", refuse(fmt.Sprintf("give %s its disk back; or, if its last writes may be lost: marsadm pause-fetch %s; marsadm primary --force %s; marsadm resume-fetch %s", old, r, r, r),
				"%s cannot open its disk, so the end of its log is unknown%s", old, why)
		}
		return fmt.Sprintf("%s has not found the end of its own log yet", old), nil
	}
	version := func(h string) string { v, _ := t.Get(r.VersionPath(end.Log.Seq, h)); return v }
	ours, _ := t.Get(r.ReplayPath(host))
	for _, x := range [][2]string{{handoverPosition(t, r, old, end), ours}, {version(old), version(host)}} {
		if x[0] != x[1] || x[0] == "" {
			return fmt.Sprintf("%s stands at %s, %s at %s", old, orMissing(x[0]), host, orMissing(x[1])), nil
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
	v, _ := t.Get(r.ReplayPath(old))
	p, err := symlinktree.ParseReplay(v)
	switch code, _ := t.Get(r.ActualPath(old, "disk-error")); {
	case err != nil:
	case !isAttached(t, r, old) && status.AttachError(t, r, old) != "":
		return symlinktree.Replay{Seq: end.Log.Seq, Origin: end.Log.Host, Min: end.Offset}.String()
	case macro.Number(code) < 0:
		p.Min, p.Len = p.End(), 0
		return p.String()
	}
	return v
}

func orMissing(v string) string {
	if v == "" {
		return "nothing"
	}
	return v
}

// replayMembers returns the members that have a position.
func replayMembers(t status.Tree, r symlinktree.Resource) []string {
	var out []string
	for _, m := range status.Members(t, string(r)) {
		if has(t, r.ReplayPath(m)) {
			out = append(out, m)
		}
	}
	return out
}

// planDesignate makes host the designated primary, and stores the one before it in prev-primary.
func planDesignate(t status.Tree, r symlinktree.Resource, host string) []op {
	var batch []op
	if last, ok := t.Get(r.LastPrimaryPath()); ok && last != host {
		batch = append(batch, set(r.PrevPrimaryPath(), last))
	}
	return append(batch, set(r.PrimaryPath(), host), set(r.LastPrimaryPath(), host))
}

// planRelease removes the designation. Its stamp is only just newer than that of the old value, so that a designation that is made
// elsewhere at the same time wins.
func planRelease(t status.Tree, r symlinktree.Resource) []op {
	e, _ := t.Entry(r.PrimaryPath())
	return []op{setAt(r.PrimaryPath(), symlinktree.NoHost, justAfter(e.Stamp))}
}

func primary(ctx context.Context, j *job) error {
	if err := j.needDaemon(ctx); err != nil {
		return err
	}
	// Ask for the current state first: after `umount` on the old primary, its open-count may not have arrived here yet.
	var dead []string
	if !j.forced() {
		var err error
		if dead, err = j.waitCluster(ctx, string(j.r), exchangeChanges); err != nil {
			return err
		}
	}
	if j.forced() && status.LostPrimary(j.tree, j.r) == j.host {
		return j.adoptReinstalled(ctx)
	}
	old := oldPrimary(j.tree, j.r)
	in := primaryInput{res: j.r, host: j.host, force: j.forced(), ignoreSync: j.opt.ignoreSync, now: j.tree.Clock().Now(), window: j.opt.window}
	if j.forced() && j.opt.dryRun {
		j.warnForced(old) // before a refusal, because the administrator needs it to decide
		in.fetchPaused = checkPrimary(j.tree, in) != nil
	}
	if err := checkPrimary(j.tree, in); err != nil {
		return err
	}
	if in.fetchPaused {
		j.print("DRY_RUN: type first: marsadm pause-fetch %s\n", j.r)
	}
	if status.LostPrimary(j.tree, j.r) == old && old != "" && !j.forced() {
		return j.replaceLostPrimary(ctx, old)
	}
	if err := checkReachable(j.tree, j.r, old, dead); err != nil {
		return err
	}
	if servicesLeave := servicesMove(j.tree, j.r) && j.opt.systemd != 0; old != "" && old != j.host && !servicesLeave {
		if err := j.awaitUnused(ctx, old); err != nil {
			return err
		}
	}
	designated, _ := j.tree.Get(j.r.PrimaryPath())
	if old != "" && !status.IsMember(j.tree, string(j.r), designated) && designated != symlinktree.NoHost {
		j.warn("the designated primary %q is no member of %s: overwritten", designated, j.r)
		designated = old // designated again if this fails
	}
	switch {
	case j.forced():
		if !j.opt.dryRun {
			j.warnForced(old)
		}
		if err := j.awaitLinks(ctx, "fetch has stopped", linkIs{path: j.r.ActualPath(j.host, "is-copying"), want: "0"}); err != nil {
			return err
		}
		// This comes last, because marsd cannot undo it if the command fails later.
		if err := j.giveUpDamage(); err != nil {
			return err
		}
	case designated != j.host:
		if err := j.handoverWithServices(ctx, old, designated); err != nil {
			return err
		}
	}
	if err := j.apply(planDesignate(j.tree.Snapshot(), j.r, j.host)); err != nil {
		return err
	}
	if j.forced() {
		return j.takeOverWithServices(ctx)
	}
	if err := j.awaitPrimary(ctx); err != nil {
		return err
	}
	return j.startServices(ctx)
}

// takeOverWithServices waits until this host, which was designated without a handover, is primary and runs the services
// that use the device.
func (j *job) takeOverWithServices(ctx context.Context) error {
	if servicesMove(j.tree, j.r) {
		if err := j.apply([]op{set(j.r.SystemdWantPath(), j.host)}); err != nil {
			return err
		}
	}
	if err := j.awaitPrimary(ctx); err != nil {
		return err
	}
	return j.startServices(ctx)
}

// handoverWithServices hands over the role together with the services that use the device. They are stopped on the old primary first. If the
// handover fails, they are started there again.
func (j *job) handoverWithServices(ctx context.Context, old, designated string) error {
	return j.withServices(ctx, j.host, old, func(bool) error { return j.releaseOldPrimary(ctx, old, designated) })
}

// checkReachable refuses a handover from an unreachable primary.
func checkReachable(t status.Tree, r symlinktree.Resource, old string, dead []string) error {
	for _, h := range dead {
		if v, _ := t.Get(r.ActualPath(old, "is-primary")); h == old && v != "0" {
			return refuse(fmt.Sprintf("restore it or its network; or, if its latest data may be lost: marsadm pause-fetch %s; marsadm primary --force %s", r, r),
				"its primary %s is unreachable", old)
		}
	}
	return nil
}

// giveUpDamage tells marsd to end the own log before its damage, and warns how much of the log is lost. marsd accepts this for the
// present damage only.
func (j *job) giveUpDamage() error {
	if status.OtherDisk(j.tree, string(j.r), j.host) {
		return j.adoptDisk()
	}
	at, lost := status.OwnDamage(j.tree, j.r, j.host)
	if at == "" {
		return nil
	}
	j.warn("the own log of %s ends at %s from now on: %d bytes of log behind that (%s) are given up; logs behind it are kept as given-up-log-* in the resource directory (leave the empty ones there, marsd needs them)",
		j.host, at, lost, status.HumanNumber(float64(lost)))
	return j.apply([]op{set(j.r.TodoPath(j.host, symlinktree.GiveUp), at)})
}

// releaseOldPrimary removes the role from the old primary and waits until this host has replayed its whole history. If that fails, the old primary
// is designated again.
func (j *job) releaseOldPrimary(ctx context.Context, old, designated string) error {
	passed := func(t *symlinktree.Snapshot) (bool, string, error) {
		missing, err := checkPositions(t, j.r, old, j.host)
		return missing == "" && err == nil, missing, err
	}
	if err := j.setSwitch(symlinktree.SwitchConnect, true, false); err != nil {
		return err
	}
	if err := j.awaitChecked(ctx, "everything is replayed here", passed); err != nil {
		return err
	}
	if old != "" {
		if err := j.awaitUnused(ctx, old); err != nil {
			return err
		}
	}
	if designated != symlinktree.NoHost {
		if err := j.apply(planRelease(j.tree.Snapshot(), j.r)); err != nil {
			return err
		}
	}
	err := j.awaitChecked(ctx, old+" is no longer primary and everything is replayed here", func(t *symlinktree.Snapshot) (bool, string, error) {
		if err := checkDesignated(t, j.r, symlinktree.NoHost); err != nil {
			return false, "", err
		}
		if old != "" && old != j.host {
			if v, _ := t.Get(j.r.ActualPath(old, "is-primary")); v != "0" {
				opened, _ := t.Get(j.r.ActualPath(old, "open-count"))
				return false, fmt.Sprintf("%s still is primary (open-count %s)", old, orMissing(opened)), nil
			}
		}
		return passed(t)
	})
	if err == nil {
		_, err = j.waitCluster(ctx, string(j.r), exchangeChanges)
	}
	if err == nil {
		// Check again with the latest links of all members.
		err = j.awaitChecked(ctx, "everything is replayed here", passed)
	}
	if err != nil && designated != symlinktree.NoHost && designated != "" {
		return errors.Join(err, j.redesignate(designated))
	}
	return err
}

// checkDesignated returns an error if another command has designated a different host than expected. It ends waits for the role.
func checkDesignated(t status.Tree, r symlinktree.Resource, expected string) error {
	if p, _ := t.Get(r.PrimaryPath()); p != expected {
		return refuse(fmt.Sprintf("marsadm view %s; to move the role again, repeat the command when %s has it", r, p), "%s has been designated meanwhile", orMissing(p))
	}
	return nil
}

// redesignate designates the old primary again, unless another host has been designated meanwhile.
func (j *job) redesignate(old string) error {
	if _, err := j.tree.Rescan(j.r.Dir()); err != nil {
		return err
	}
	if p, _ := j.tree.Get(j.r.PrimaryPath()); p != symlinktree.NoHost {
		return nil
	}
	j.warn("the handover of %s has failed: %s is designated again", j.r, old)
	return j.apply([]op{set(j.r.PrimaryPath(), old)})
}

// refusalDelay is how long an error of a condition must last to end a wait.
const refusalDelay = 500 * time.Millisecond

// awaitChecked is await for a condition that can also fail for good: an error that lasts ends the wait.
func (j *job) awaitChecked(ctx context.Context, what string, cond func(t *symlinktree.Snapshot) (bool, string, error)) error {
	if j.opt.dryRun {
		j.print("DRY_RUN: would wait until %s\n", what)
		return nil
	}
	var final error
	var since time.Time
	dirs := []string{j.r.Dir()}
	for _, m := range status.Members(j.tree, string(j.r)) {
		dirs = append(dirs, j.r.ActualDir(m))
	}
	err := j.await(ctx, j.where(), what, dirs, func(t *symlinktree.Snapshot) (bool, string) {
		done, missing, err := cond(t)
		if final = err; err == nil {
			since = time.Time{}
			return done, missing
		}
		// Links are read one by one while marsd writes them, so a contradiction can be temporary.
		if since.IsZero() {
			since = j.env.Clock()
		}
		return j.env.Clock().Sub(since) >= refusalDelay, err.Error()
	})
	if err != nil {
		return err
	}
	return final
}

// awaitPrimary waits for the device, and then turns all switches on. After a forced handover into a split brain fetch stays off until the
// administrator decides.
func (j *job) awaitPrimary(ctx context.Context) error {
	if j.opt.noWait {
		return nil
	}
	present := []linkIs{{path: j.r.ActualPath(j.host, "if-on"), want: "1"}, {path: j.r.ActualPath(j.host, "is-primary"), want: "1"}}
	err := j.awaitChecked(ctx, "the device is present", func(t *symlinktree.Snapshot) (bool, string, error) {
		missing := unmet(t, present)
		return missing == "", missing, checkDesignated(t, j.r, j.host)
	})
	if err != nil {
		return j.explain(err, "inf-primary", "err-primary-inconsistent", "err-replay-stop", "err-transition")
	}
	if s := status.DetectSplit(j.tree.Snapshot(), string(j.r)); s.Found && j.forced() {
		j.warn("%s is primary of %s, but there is a split brain with another member; resolve it: marsadm invalidate %s on the loser, then marsadm resume-fetch %s here",
			j.host, j.r, j.r, j.r)
		return nil
	}
	for _, name := range []string{symlinktree.SwitchAttach, symlinktree.SwitchConnect, symlinktree.SwitchSync, symlinktree.SwitchAllowReplay} {
		if err := j.setSwitch(name, true, false); err != nil {
			return err
		}
	}
	j.done("%s is primary of %s\n", j.host, j.r)
	return nil
}

func secondary(ctx context.Context, j *job) error {
	if p, _ := j.tree.Get(j.r.PrimaryPath()); p != j.host && p != symlinktree.NoHost && p != "" && j.opt.host == "" && !j.forced() {
		return j.staySecondary(ctx, p)
	}
	old := oldPrimary(j.tree, j.r)
	before, _ := j.tree.Get(j.r.SystemdWantPath())
	err := j.withServices(ctx, symlinktree.NoHost, old, func(moving bool) error {
		if old != "" && !(j.opt.dryRun && moving) {
			if err := j.awaitUnused(ctx, old); err != nil {
				return err
			}
		}
		return j.apply(planRelease(j.tree.Snapshot(), j.r))
	})
	if err != nil {
		return err
	}
	if j.opt.noWait {
		return nil
	}
	if runs, err := j.findDaemon(ctx); err != nil {
		return err
	} else if !runs {
		j.warn("marsd is not running on %s: the role counts from its next start", j.node)
		return nil
	}
	links := []linkIs{{path: j.r.ActualPath(j.host, "if-on"), want: "0"}}
	if old != "" && old != j.host {
		links = append(links, linkIs{path: j.r.ActualPath(old, "is-primary"), want: "0"})
	}
	return j.warnServicesStopped(j.awaitLinks(ctx, "the device has disappeared", links...), before)
}

// staySecondary is `marsadm secondary` on a host that is not the designated primary. The designated one keeps its role.
func (j *job) staySecondary(ctx context.Context, primary string) error {
	if v, _ := j.tree.Get(j.r.ActualPath(j.host, "is-primary")); symlinktree.Switch(v) && !j.opt.noWait {
		return j.awaitLinks(ctx, "the device has disappeared", linkIs{path: j.r.ActualPath(j.host, "if-on"), want: "0"})
	}
	j.done("%s is secondary already; %s stays primary of %s (--host=%s takes the role from it)\n", j.host, primary, j.r, primary)
	return nil
}

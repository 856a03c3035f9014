package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/remote"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// The code in role*.go has the commands about the primary role: handover, failover, the sync mode, and refused clients.

// primary makes the host primary: by a handover, or by force.
func primary(ctx context.Context, s *control.Session, ignoreSync bool) error {
	return takeRole(ctx, untilDrained(s), ignoreSync, false)
}

// untilDrained returns a copy of the session whose waits end when a drain of the host begins before that is designated.
// Such a drain finds no primary role there, and reports that the host may be switched off.
func untilDrained(s *control.Session) *control.Session {
	mark := schema.Drained.Of(s.Host)
	before := mark.Get(s.Tree)
	return s.Unless(mark.Path, func(string) bool { return !s.Force && !before && drainedWithoutRole(s) })
}

// drainedWithoutRole reports whether the host is drained, and is not the designated primary.
func drainedWithoutRole(s *control.Session) bool {
	return schema.Drained.Of(s.Host).Get(s.Tree) && !schema.Primary.Of(s.Res).Is(s.Tree, s.Host)
}

// ForgetHome follows a deliberate change of the primary role, whose result is err. After a success no failback is due
// any more.
func ForgetHome(s *control.Session, err error) error {
	if err != nil {
		return err
	}
	return s.Quietly().Apply(rules.DeleteAll(s.Tree, schema.Home.Of(s.Res).Path))
}

// takeRole promotes the host. With failover, no running operation keeps the handover from starting.
func takeRole(ctx context.Context, s *control.Session, ignoreSync, failover bool) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	// Ask for the current state first: after `umount` on the old primary, its open-count may not have arrived here yet.
	var dead []string
	if !s.Force {
		var err error
		if dead, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
			return err
		}
	}
	if s.Force && status.LostPrimary(s.Tree, s.Res) == s.Host {
		return adoptReinstalled(ctx, s)
	}
	old := rules.OldPrimary(s.Tree, s.Res)
	asPaused, err := checkCandidate(s, old, ignoreSync)
	if err != nil {
		return err
	}
	if status.LostPrimary(s.Tree, s.Res) == old && old != "" && !s.Force {
		return replaceLostPrimary(ctx, s, old)
	}
	if err := admitRoleChange(ctx, s, old, dead, failover); err != nil {
		return err
	}
	if err := awaitOldUnused(ctx, s, old); err != nil {
		return err
	}
	if err := endStartWait(s, old); err != nil {
		return err
	}
	services := schema.SystemdWant.Of(s.Res).Get(s.Tree)
	designated := schema.Primary.Of(s.Res).Get(s.Tree)
	if old != "" && !status.IsMember(s.Tree, string(s.Res), designated) && designated != symlinktree.NoHost {
		s.Warn("the designated primary %q is no member of %s: overwritten", designated, s.Res)
		designated = old // designated again if this fails
	}
	if s.Force {
		return forceRole(ctx, s, old, asPaused)
	}
	if designated != s.Host {
		if err := handoverWithServices(ctx, s, old, designated); err != nil {
			return err
		}
	}
	if err := s.Apply(rules.PlanDesignate(s.Tree.Snapshot(), s.Res, s.Host)); err != nil {
		return err
	}
	if err := awaitPrimary(ctx, s); err != nil {
		if failover || slices.Contains(dead, designated) {
			return err // the old primary is of no use, and marsd goes on here
		}
		return errors.Join(err, giveRoleBack(ctx, s, designated, services))
	}
	return startOrReturn(ctx, s, designated)
}

// checkCandidate refuses a host that cannot become primary. asPaused: a forced dry run goes on as if fetch were paused.
func checkCandidate(s *control.Session, old string, ignoreSync bool) (asPaused bool, _ error) {
	in := primaryInput(s, ignoreSync)
	if s.Force && s.DryRun {
		warnForced(s, old) // before a refusal, because the administrator needs it to decide
		in.FetchPaused = rules.CheckPrimary(s.Tree, in) != nil
	}
	if err := rules.CheckPrimary(s.Tree, in); err != nil {
		return false, err
	}
	warnServesDefect(s)
	if in.FetchPaused {
		s.Plan("type first: marsadm pause-fetch %s", s.Res)
	}
	return in.FetchPaused, nil
}

// admitRoleChange refuses if the voters, a node that does not answer, or a running operation keep the primary role from
// moving.
func admitRoleChange(ctx context.Context, s *control.Session, old string, dead []string, failover bool) error {
	if err := awaitVoters(ctx, s, rules.CheckVotersAnswer); err != nil {
		return err
	}
	if err := rules.CheckSilentHolder(s.Tree, s.Res, s.Host, dead); err != nil {
		return err
	}
	if err := rules.CheckNoneRefused(s.Status(), old, dead); err != nil && !rules.Serves(s.Tree, s.Res, s.Host) {
		if !s.Force {
			return err
		}
		if !failover { // a failover has its own warning
			s.Warn("%v", err)
		}
	}
	if err := rules.CheckReachable(s.Tree, s.Res, old, dead); err != nil {
		return err
	}
	if !s.Force && old != s.Host && !slices.Contains(dead, old) && !rules.DiskFails(s.Tree, s.Res, old) {
		if err := awaitRetest(ctx, s, []string{s.Host}, s.Env.Clock()); err != nil {
			return err
		}
		if err := rules.CheckServiceCanFollow(s.Tree, s.Res, old, s.Host); err != nil {
			return err
		}
	}
	if failover {
		return nil
	}
	if err := rules.CheckServiceReachable(s.Tree, s.Res, old, dead); err != nil {
		return err
	}
	if err := rules.CheckDesignationAnswered(s.Tree, s.Res, dead); err != nil {
		return err
	}
	if s.Force || old == s.Host {
		return nil
	}
	return admit(ctx, s, exclusion.Handover, rules.AllowsHandover)
}

// forceRole makes the host primary with the logs that it has. With asPaused, a dry run plans as if fetch were paused.
func forceRole(ctx context.Context, s *control.Session, old string, asPaused bool) error {
	if !s.DryRun {
		warnForced(s, old)
	}
	warnFlushWaits(s, s.Host, rules.AsPrimary(s.Tree, s.Res, s.Host))
	if err := awaitFetchStopped(ctx, s); err != nil {
		return err
	}
	var c claim
	defer c.withdraw(s)
	if err := c.order(s); err != nil {
		return err
	}
	if _, err := c.await(ctx, s); err != nil {
		return err
	}
	// This comes last, because marsd cannot undo it if the command fails later.
	if err := giveUpDamage(s); err != nil {
		return err
	}
	t := symlinktree.Reader(s.Tree.Snapshot())
	if asPaused {
		t = change.After(t, change.Set(schema.Connect.Of(s.Res, s.Host).To(false)))
	}
	if err := s.Apply(rules.PlanForce(t, s.Res, s.Host)); err != nil {
		return err
	}
	return failOverWithServices(ctx, s)
}

// giveRoleBack designates the old primary again after this host was designated and has not become primary. services is
// the host on which the services were wanted before.
func giveRoleBack(ctx context.Context, s *control.Session, old, services string) error {
	if _, err := s.Tree.Rescan(s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path); err != nil {
		return err
	}
	if !rules.MayReturn(s.Tree, s.Res, s.Host, old) {
		return nil
	}
	s.Warn("the handover of %s has failed: %s is designated again", s.Res, old)
	err := s.Undoing().Apply(rules.PlanDesignate(s.Tree.Snapshot(), s.Res, old))
	if err == nil && services != s.Host && rules.TemplatesMove(s.Tree, s.Res) {
		restoreServices(ctx, s, s.Host, services)
	}
	return err
}

// awaitFetchStopped waits until nothing is fetched. If fetch is paused, a command that resumes it ends the wait.
func awaitFetchStopped(ctx context.Context, s *control.Session) error {
	if !schema.Connect.Of(s.Res, s.Host).Get(s.Tree) {
		s = s.WhileSwitched(false, schema.Connect)
	}
	return s.AwaitLinks(ctx, "fetch has stopped", control.Reads(schema.IsCopying.Of(s.Res, s.Host), false))
}

func primaryInput(s *control.Session, ignoreSync bool) rules.PrimaryInput {
	return rules.PrimaryInput{Res: s.Res, Host: s.Host, Force: s.Force, IgnoreSync: ignoreSync, LongAgo: s.StampBefore(2 * s.Window)}
}

// awaitOldUnused refuses a handover while old cannot write its tree, or while its device is in use, unless the services
// that use it move with the role.
func awaitOldUnused(ctx context.Context, s *control.Session, old string) error {
	if old == "" || old == s.Host {
		return nil
	}
	if err := rules.CheckWritable(s.Status(), old); err != nil && !s.Force && !rules.SteppedDown(s.Tree, s.Res, old) {
		return err
	}
	if rules.TemplatesMove(s.Tree, s.Res) && !s.NoServices {
		return nil
	}
	return awaitOnlyService(ctx, s, old)
}

// failOverWithServices waits until this host, which was designated without a handover, is primary and runs the services
// that use the device.
func failOverWithServices(ctx context.Context, s *control.Session) error {
	if rules.TemplatesMove(s.Tree, s.Res) {
		if err := s.Apply([]change.Op{change.Set(schema.SystemdWant.Of(s.Res).To(s.Host))}); err != nil {
			return err
		}
	}
	if err := awaitPrimary(ctx, s); err != nil {
		return err
	}
	return startServices(ctx, s)
}

// handoverWithServices hands over the primary role together with the services that use the device. They are stopped on
// the old primary first. If the handover fails, they are started there again.
func handoverWithServices(ctx context.Context, s *control.Session, old, designated string) error {
	if err := awaitFullSize(ctx, s); err != nil {
		return err
	}
	return withServices(ctx, s, s.Host, old, func(bool) error { return releaseOldPrimary(ctx, s, old, designated) })
}

// giveUpDamage tells marsd to end the log of this host before its damage, and warns how much of the log is lost. marsd
// accepts this for the present damage only.
func giveUpDamage(s *control.Session) error {
	if status.OtherDisk(s.Tree, string(s.Res), s.Host) {
		return adoptDisk(s)
	}
	at, lost := status.OwnDamage(s.Tree, s.Res, s.Host)
	if at == "" {
		return nil
	}
	s.Warn("the log of %s ends at %s from now on: %d bytes of log after that (%s) are discarded; "+
		"logs after it are kept as given-up-log-* in the resource directory (leave the empty ones there, marsd needs them)",
		s.Host, at, lost, wording.HumanNumber(float64(lost)))
	return s.Apply([]change.Op{change.Set(schema.GiveUp.Of(s.Res, s.Host).Path, at)})
}

// releaseOldPrimary demotes the old primary and waits until this host has replayed its whole history. If that fails,
// the old primary is designated again.
func releaseOldPrimary(ctx context.Context, s *control.Session, old, designated string) error {
	passed := func(t *symlinktree.Snapshot) (bool, string, error) {
		missing, err := rules.CheckPositions(t, s.Res, old, s.Host)
		if !diskstate.ReadSizes(t, s.Res, s.Host).ByLog { // else the position tells the size
			missing = cmp.Or(rules.MissingSize(t, s.Res, s.Host), missing)
		}
		return missing == "" && err == nil, missing, err
	}
	if err := applySwitch(s, schema.Connect, true, false); err != nil {
		return err
	}
	s = s.WhileSwitched(true, schema.Attach, schema.Connect, schema.AllowReplay)
	if !rules.SteppedDown(s.Tree, s.Res, old) {
		s = s.WhileWritable(old)
	}
	if err := s.AwaitChecked(ctx, "everything is replayed here", passed); err != nil {
		return err
	}
	if old != "" {
		if err := awaitOnlyService(ctx, s, old); err != nil {
			return err
		}
	}
	if designated != symlinktree.NoHost {
		if err := s.Apply(rules.PlanRelease(s.Tree.Snapshot(), s.Res)); err != nil {
			return err
		}
	}
	err := awaitDemotion(ctx, s, old, passed)
	if err != nil && designated != symlinktree.NoHost && designated != "" {
		return errors.Join(err, redesignate(s, designated))
	}
	return err
}

// awaitDemotion waits until old has stopped its service and released the primary role, and until passed returns true.
func awaitDemotion(ctx context.Context, s *control.Session, old string, passed func(*symlinktree.Snapshot) (bool, string, error)) error {
	if old != s.Host {
		if err := awaitServiceStopped(ctx, s, old); err != nil {
			return err
		}
	}
	hidden := hiddenUserWatch{s: s, old: old}
	err := s.Watching(hidden.check).AwaitChecked(ctx, old+" is no longer primary and everything is replayed here",
		func(t *symlinktree.Snapshot) (bool, string, error) {
			if err := rules.CheckDesignated(t, s.Res, symlinktree.NoHost); err != nil {
				return false, "", err
			}
			if old != "" && old != s.Host {
				if !schema.IsPrimary.Of(s.Res, old).Is(t, false) {
					opened := schema.OpenCount.Of(s.Res, old).Text(t)
					return false, fmt.Sprintf("%s still is primary (open-count %s)", old, rules.OrMissing(opened)), nil
				}
			}
			return passed(t)
		})
	if err == nil {
		_, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
	}
	if err == nil {
		// Check again with the latest links of all members.
		err = s.AwaitChecked(ctx, "everything is replayed here", passed)
	}
	if err == nil && !s.DryRun {
		err = s.Watch() // a wait skips this in its last round
	}
	return err
}

// redesignate designates the old primary again, unless another host has been designated meanwhile.
func redesignate(s *control.Session, old string) error {
	if _, err := s.Tree.Rescan(s.Res.Dir()); err != nil {
		return err
	}
	if schema.Primary.Of(s.Res).Get(s.Tree) != symlinktree.NoHost {
		return nil
	}
	s.Warn("the handover of %s has failed: %s is designated again", s.Res, old)
	return s.Apply(rules.Designation{Host: old, Restores: true}.Links(s.Res))
}

// serves is the condition that the host has its device, or only the primary role if the resource is an incomplete
// clone.
func serves(s *control.Session) control.LinkIs {
	if _, incomplete := schema.CloneOf(s.Tree, s.Res); incomplete {
		return control.Reads(schema.IsPrimary.Of(s.Res, s.Host), true)
	}
	return control.Reads(schema.DeviceOn.Of(s.Res, s.Host), true)
}

// awaitPrimary waits for the device, and then turns all switches on. After a forced handover into a split brain fetch
// stays off until the administrator decides.
func awaitPrimary(ctx context.Context, s *control.Session) error {
	if s.NoWait {
		return nil
	}
	present := []control.LinkIs{serves(s), control.Reads(schema.IsPrimary.Of(s.Res, s.Host), true)}
	err := s.WhileSwitched(true, schema.Attach).AwaitChecked(ctx, "the device is present",
		func(t *symlinktree.Snapshot) (bool, string, error) {
			missing := control.Unmet(t, present)
			return missing == "", missing, rules.CheckDesignated(t, s.Res, s.Host)
		})
	if err != nil {
		return s.Explain(err, "err-resize", "inf-primary", "err-primary-inconsistent", "err-replay-stop", "err-transition")
	}
	if order, incomplete := schema.CloneOf(s.Tree, s.Res); incomplete {
		s.Warn("%s is %s, and has no device: marsadm why %[1]s", s.Res, order.Describe())
	} else if err := awaitFuse(ctx, s); err != nil {
		return err
	}
	warnRefusedClients(s)
	if missing := rules.MissingSize(s.Tree, s.Res, s.Host); missing != "" && !s.DryRun {
		s.Warn("%s", missing)
	}
	if status.DetectSplit(s.Tree.Snapshot(), string(s.Res)).Found && s.Force {
		s.Warn("%s is primary of %s, but there is a split brain with another member; resolve it: "+
			"marsadm invalidate %s on the loser, then marsadm resume-fetch %s here",
			s.Host, s.Res, s.Res, s.Res)
		return nil
	}
	for _, sw := range []schema.Flag{schema.Attach, schema.Connect, schema.AllowSync, schema.AllowReplay} {
		if err := applySwitch(s, sw, true, false); err != nil {
			return err
		}
	}
	s.Done("%s is primary of %s", s.Host, s.Res)
	return nil
}

// Secondary demotes the primary.
func Secondary(ctx context.Context, s *control.Session) error {
	p := schema.Primary.Of(s.Res).Get(s.Tree)
	otherDesignated := p != s.Host && p != symlinktree.NoHost && p != ""
	if otherDesignated && !s.HostNamed && !s.Force {
		return staySecondary(ctx, s, p)
	}
	if err := awaitVoters(ctx, s, rules.CheckDemotion); err != nil {
		return err
	}
	old := rules.OldPrimary(s.Tree, s.Res)
	before := schema.SystemdWant.Of(s.Res).Get(s.Tree)
	err := withServices(ctx, s, symlinktree.NoHost, old, func(moving bool) error {
		if old != "" && !(s.DryRun && moving) {
			if err := awaitOnlyService(ctx, s, old); err != nil {
				return err
			}
		}
		t := s.Tree.Snapshot()
		if p, ok := schema.Primary.Of(s.Res).Lookup(t); ok && p != old && old != "" && remote.HandedOver(t, s.Res, old) {
			return nil // the role has left meanwhile, and the next primary keeps it
		}
		return s.Apply(rules.PlanRelease(t, s.Res))
	})
	if err == nil && p == old {
		err = stopOrReturn(ctx, s, old)
	}
	if err := ForgetHome(s, err); err != nil {
		return err
	}
	if s.NoWait {
		return nil
	}
	if runs, err := s.FindDaemon(ctx); err != nil {
		return err
	} else if !runs {
		s.Warn("marsd is not running on %s: the demotion takes effect at its next start", s.Node)
		return nil
	}
	return awaitSecondary(ctx, s, old, p == old, before)
}

// awaitSecondary waits until the device has disappeared. If a hidden user prevents that, and old was designated, it
// gets the designation back. services is the host on which the services were wanted.
func awaitSecondary(ctx context.Context, s *control.Session, old string, wasDesignated bool, services string) error {
	links := []control.LinkIs{control.Reads(schema.DeviceOn.Of(s.Res, s.Host), false)}
	if old != "" && old != s.Host {
		links = append(links, control.Reads(schema.IsPrimary.Of(s.Res, old), false))
	}
	hidden := hiddenUserWatch{s: s, old: old}
	err := untilDesignated(s, old).WhileWritable(old).Watching(hidden.check).AwaitLinks(ctx, "the device has disappeared", links...)
	if err == nil || !wasDesignated || !hidden.keepsRole() {
		return warnServicesStopped(s, err, services)
	}
	err = errors.Join(err, redesignate(s.Undoing(), old))
	if services != symlinktree.NoHost && rules.TemplatesMove(s.Tree, s.Res) {
		restoreServices(ctx, s, symlinktree.NoHost, services)
	}
	return err
}

// untilDesignated returns a copy of the session whose waits end when host is designated.
func untilDesignated(s *control.Session, host string) *control.Session {
	return s.Unless(schema.Primary.Of(s.Res).Path, func(p string) bool { return p == host })
}

// whileDesignated returns a copy of the session whose waits end when its host is no longer designated.
func whileDesignated(s *control.Session) *control.Session {
	return s.Unless(schema.Primary.Of(s.Res).Path, func(p string) bool { return p != s.Host })
}

// staySecondary handles `marsadm secondary` on a host that is not the designated primary. The designated one stays
// primary.
func staySecondary(ctx context.Context, s *control.Session, primary string) error {
	if schema.IsPrimary.Of(s.Res, s.Host).Get(s.Tree) && !s.NoWait {
		return untilDesignated(s, s.Host).AwaitLinks(ctx, "the device has disappeared",
			control.Reads(schema.DeviceOn.Of(s.Res, s.Host), false))
	}
	s.Done("%s is secondary already; %s stays primary of %s (--host=%s demotes it)", s.Host, primary, s.Res, primary)
	return nil
}

// PromoteOptions are the options of Promote.
type PromoteOptions struct {
	IgnoreSync bool          // the resync of a third member may start over
	Live       bool          // the device stays open, and its users pause
	MaxPause   time.Duration // of a live handover
}

// Promote makes the host primary, as marsadm primary does.
func Promote(ctx context.Context, s *control.Session, o PromoteOptions) error {
	if o.Live {
		return ForgetHome(s, liveHandover(ctx, s, o.MaxPause, o.IgnoreSync))
	}
	return ForgetHome(s, SuggestLive(s, primary(ctx, s, o.IgnoreSync)))
}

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
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// maxTimeout is how long the primary slows its writer down for one handover.
const maxTimeout = 2 * time.Minute

// liveHandover makes the host primary while the device stays open. A maxPause of 0 is the default.
func liveHandover(ctx context.Context, s *control.Session, maxPause time.Duration, ignoreSync bool) error {
	maxPause = cmp.Or(maxPause, rules.DefaultMaxPause)
	switch {
	case s.Force:
		return refusal.Usage("--live needs the old primary, so it cannot be combined with --force")
	case maxPause < rules.MinMaxPause:
		return refusal.Usage("--max-pause must be at least %v", rules.MinMaxPause)
	}
	s = untilDrained(s)
	if _, err := refresh(ctx, s); err != nil {
		return err
	}
	old, ok := schema.Primary.Of(s.Res).Lookup(s.Tree)
	if !ok || old == s.Host || !schema.IsPrimary.Of(s.Res, old).Get(s.Tree) { // no writer has to pause
		return primary(ctx, s, ignoreSync)
	}
	o, ok := remote.Writer(s.Tree, s.Res)
	if ok && o.Host != s.Host && rules.IsFollowed(s.Tree, s.Res, o) {
		return refusal.New(fmt.Sprintf("marsadm set-follow %s off", s.Res), "the primary role follows the writer on %s", o.Host)
	}
	if err := checkLive(s, ignoreSync); err != nil {
		return err
	}
	if err := s.Watch(); err != nil {
		return err
	}
	warnServesDefect(s)
	link := schema.LiveOrder.Of(s.Res)
	order := schema.LiveHandover{To: s.Host, MaxPause: maxPause, Patience: maxTimeout, IgnoreSync: ignoreSync}
	if err := s.Apply([]change.Op{change.Set(link.To(order))}); err != nil || s.NoWait || s.DryRun {
		return err
	}
	stamp := link.Read(s.Tree).Stamp
	err := awaitDesignation(ctx, s, old, stamp)
	if link.Read(s.Tree).Stamp == stamp {
		err = errors.Join(err, s.Undoing().Apply([]change.Op{change.Delete(link.Path)}))
	}
	if err != nil {
		return err
	}
	return awaitHandover(ctx, s, cmp.Or(o.Host, old))
}

func checkLive(s *control.Session, ignoreSync bool) error {
	return rules.CheckPrimary(s.Tree.Snapshot(), rules.PrimaryInput{Res: s.Res, Host: s.Host, IgnoreSync: ignoreSync, Live: true})
}

// SuggestLive adds a live handover to the hint of a handover that was refused for an open device, if one is possible.
func SuggestLive(s *control.Session, err error) error {
	if r, ok := errors.AsType[*refusal.Error](err); ok && r.Code == refusal.InUse {
		t := s.Tree.Snapshot()
		reads := slices.ContainsFunc(remote.Attachments(t, s.Res), func(o remote.Attachment) bool { return o.ReadOnly })
		if (reads || schema.OpenCount.Of(s.Res, schema.Primary.Of(s.Res).Get(t)).Get(t) > 0) && checkLive(s, true) == nil {
			r.Hint += fmt.Sprintf("; or marsadm primary %s --live moves the primary role while the device stays open", s.Res)
		}
	}
	return err
}

func awaitDesignation(ctx context.Context, s *control.Session, old string, order symlinktree.Stamp) error {
	return s.AwaitChecked(ctx, old+" has handed over the primary role", func(t *symlinktree.Snapshot) (bool, string, error) {
		switch primary, state := schema.Primary.Of(s.Res).Read(t), schema.Serving.Of(s.Res, old).Get(t); {
		case primary.V == s.Host:
			return true, "", nil
		case primary.V != old || primary.Stamp > order || schema.LiveOrder.Of(s.Res).Read(t).Stamp != order:
			return false, "", refusal.New("repeat the command when that has ended", "another command changes the primary role")
		case state.Failed == order:
			return false, "", refusal.New(fmt.Sprintf("marsadm why %s; a slow network needs a longer --max-pause", s.Res),
				"%s stays primary: %s", old, state.Problem)
		case !s.Status().Alive(old): // not Silent: the writeback of the handover can delay heartbeats on a slow machine
			return false, "", rules.CheckReachable(t, s.Res, old, []string{old})
		}
		return false, s.Host + " is catching up", nil
	})
}

// awaitHandover waits for the promotion. If the old primary had no clients, it also waits until the new device can
// write. wrote is the node that had the right to write before.
func awaitHandover(ctx context.Context, s *control.Session, wrote string) error {
	if err := awaitPrimary(ctx, s); err != nil {
		return err
	}
	if err := awaitDisklessClients(ctx, s); err != nil {
		return err
	}
	if err := awaitAttachments(ctx, s); err != nil {
		return err
	}
	writer := remote.Serving(s.Tree, s.Res).Writer
	for _, o := range remote.Attachments(s.Tree, s.Res) {
		unpublished := writer == 0 && o.Host == wrote && o.State.OpenCount > 0 // the primary publishes its writer after its device
		if o.ID != writer && !unpublished {
			continue
		}
		if o.Host != s.Host {
			s.Done("the users of %s on %s go on, and their requests cross the network", s.Res, o.Host)
		}
		return nil
	}
	return awaitReturn(ctx, s, 0)
}

// awaitDisklessClients waits until the devices in use have reached the new primary. If one does not, marsd moves the
// primary role back.
func awaitDisklessClients(ctx context.Context, s *control.Session) error {
	begin := s.Env.Clock()
	return s.AwaitChecked(ctx, "the open devices have reached "+s.Host, func(t *symlinktree.Snapshot) (bool, string, error) {
		if err := rules.CheckDesignated(t, s.Res, s.Host); err != nil {
			return false, "", err
		}
		for _, o := range remote.Attachments(t, s.Res) {
			switch {
			case !o.NeedsLineTo(s.Host) || o.State.OpenCount == 0 || o.State.Primary == s.Host || s.Status().Silent(o.Host):
			case s.Env.Clock().Sub(begin) > 3*rules.ReturnAfter:
				return false, "", refusal.New(fmt.Sprintf("marsadm why %s", s.Res), "the users on %s wait: %s", o.Host, o.State.Problem)
			default:
				return false, o.Host + " is connecting", nil
			}
		}
		return true, "", nil
	})
}

// SetFollow sets whether the primary role follows the writer.
func SetFollow(s *control.Session, on bool) error {
	return s.Apply([]change.Op{change.Set(schema.Follow.Of(s.Res).To(on))})
}

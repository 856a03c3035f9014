package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// The code in remote*.go lets applications use a device on a node that is not its primary. It carries out open-device,
// close-device, their settings and primary --live.

// remoteUsersTimeout is how long a command waits for marsd to notice that the users of a device have ended.
const remoteUsersTimeout = 3 * time.Second

// maxOwner is the longest name of the owner of a migration, in bytes.
const maxOwner = 512

// OpenRemotely attaches the device on this node. wanted has the options of the request.
func OpenRemotely(ctx context.Context, s *control.Session, wanted schema.Attachment) error {
	if err := rules.CheckComplete(s.Tree, s.Res); err != nil {
		return err
	}
	if err := checkOptions(s, wanted); err != nil {
		return err
	}
	dead, err := refresh(ctx, s)
	if err != nil {
		return err
	}
	own, exists := remote.AttachmentOn(s.Tree, s.Res, s.Host)
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	primaryInUse := schema.OpenCount.Of(s.Res, primary).Get(s.Tree) > 0 && !remote.IsDisklessClient(s.Tree, s.Res, primary)
	stale := schema.Opened.Of(s.Res, s.Host).Get(s.Tree).Stale
	openForWriting := (exists && !own.ReadOnly) || (primary == s.Host && primaryInUse)
	if wanted.ReadOnly && openForWriting && !stale {
		s.Done("%s is open on %s already, and not only for reading", s.Res, s.Host)
		return nil
	}
	if err := checkOwnAttachment(s, own, exists, wanted); err != nil {
		return err
	}
	order := own.Attachment
	if !exists {
		if err := checkNewAttachment(s, wanted, dead); err != nil {
			return err
		}
		order = wanted
		order.ID = uint64(s.Tree.Clock().Now()) // the Lamport clock is ahead of all requests that this node knows
		order.FromPrimary = wanted.Migrate && primaryInUse
		order.LooksReadOnly = wanted.ReadOnly
	}
	order.Auto = false
	order.Closing = false
	setOrder := change.Set(schema.OpenOrder.Of(s.Res, s.Host).To(order))
	if err := s.Apply(append(planNoActivation(s, wanted), setOrder)); err != nil {
		return err
	}
	if s.NoWait || s.DryRun {
		return nil
	}
	return finishOpen(ctx, s, order, !exists)
}

// checkOptions refuses options of Open that are wrong in any state.
func checkOptions(s *control.Session, wanted schema.Attachment) error {
	switch {
	case wanted.Migrate && wanted.ReadOnly:
		return refusal.Usage("--read-only needs no --migrate, because readers can be on many nodes")
	case wanted.Owner != "" && !wanted.Migrate:
		return refusal.Usage("--owner needs --migrate")
	case len(wanted.Owner) > maxOwner || strings.ContainsFunc(wanted.Owner, unicode.IsControl):
		return refusal.Usage("--owner can have %d bytes, and no control characters", maxOwner)
	case s.Host != s.Node:
		return refusal.New("run it on "+s.Host, "a node opens the device only for itself")
	}
	return nil
}

// checkOwnAttachment refuses if the host has a device that cannot become the wanted one.
func checkOwnAttachment(s *control.Session, own remote.Attachment, exists bool, wanted schema.Attachment) error {
	state := schema.Opened.Of(s.Res, s.Host).Get(s.Tree)
	otherOwner := exists && wanted.Owner != "" && own.Owner != wanted.Owner
	lostRight := own.Auto && remote.Serving(s.Tree, s.Res).Writer != own.ID
	closeHint := fmt.Sprintf("stop its users, then marsadm close-device %s", s.Res)
	switch {
	case own.ReadOnly && !wanted.ReadOnly:
		return refusal.InUse.New(closeHint, "the device on %s is open read-only", s.Host)
	case otherOwner && !state.Writes:
		return refusal.InUse.New(fmt.Sprintf("finish that migration, or cancel it: marsadm close-device %s", s.Res),
			"the device on %s is open for another migration", s.Host)
	case state.Stale, state.Superseded, lostRight:
		return refusal.InUse.New(closeHint, "the device on %s is still open, and can never write again", s.Host)
	}
	return nil
}

// checkNewAttachment refuses a remote attachment that the other nodes do not allow. dead are those that do not answer.
func checkNewAttachment(s *control.Session, wanted schema.Attachment, dead []string) error {
	if err := rules.CheckOpen(s.Tree.Snapshot(), s.Res, s.Host, wanted); err != nil {
		if o, ok := remote.Writer(s.Tree, s.Res); ok && !wanted.ReadOnly && slices.Contains(dead, o.Host) {
			return refusal.InUse.New("start it; or: "+forceHint(s, o.Host), "the device is open on %s, which does not answer", o.Host)
		}
		return err
	}
	return nil
}

// finishOpen waits for the requested device. If that fails, it withdraws a new request.
func finishOpen(ctx context.Context, s *control.Session, order schema.Attachment, isNew bool) error {
	if err := awaitOpen(ctx, s, order); err != nil {
		link := schema.OpenOrder.Of(s.Res, s.Host)
		if isNew && link.Get(s.Tree).ID == order.ID {
			order.Closing = true
			err = errors.Join(err, s.Undoing().Apply([]change.Op{change.Set(link.To(order))}))
		}
		return err
	}
	state := schema.Opened.Of(s.Res, s.Host).Get(s.Tree)
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	s.Done("%s is open on %s as %s; the primary is %s", s.Res, s.Host, cmp.Or(state.Device, state.Socket), primary)
	return nil
}

// refresh gets the latest links, and waits until no live handover and no remote attachment is about to end. It returns
// the peers that do not answer.
func refresh(ctx context.Context, s *control.Session) (dead []string, err error) {
	if err := s.NeedDaemon(ctx); err != nil {
		return nil, err
	}
	if dead, err = s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		return nil, err
	}
	primary := schema.Primary.Of(s.Res).Get(s.Tree)
	switch err := rules.CheckReachable(s.Tree, s.Res, primary, dead); {
	case err == nil:
		return dead, awaitAttachments(ctx, s)
	case schema.Disk.Of(s.Res, s.Host).Exists(s.Tree):
		return nil, err
	}
	return nil, refusal.New(fmt.Sprintf("restore it or its network; or, on a member: marsadm failover %s", s.Res), "its primary %s is unreachable", primary)
}

func forceHint(s *control.Session, host string) string {
	return fmt.Sprintf("marsadm close-device %s --host=%s --force gives its users errors", s.Res, host)
}

func awaitOpen(ctx context.Context, s *control.Session, order schema.Attachment) error {
	// Each member has to know the request: as the next primary it would close an unknown remote attachment.
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		return err
	}
	begin := s.Env.Clock()
	needsRight := !order.Migrate && !order.ReadOnly
	err := s.AwaitChecked(ctx, "the device is present", func(t *symlinktree.Snapshot) (bool, string, error) {
		own, _ := remote.AttachmentOn(t, s.Res, s.Host)
		writer, written := remote.Writer(t, s.Res)
		primary := schema.Primary.Of(s.Res).Get(t)
		primaryHasRight := !remote.IsDisklessClient(t, s.Res, primary) && remote.Serving(t, s.Res).Writer == 0
		awaitsRight := needsRight && primaryHasRight && !own.State.Writes
		awaitsOwnDevice := primary == s.Host && own.State.ID == 0
		// marsd finds a hidden user only when it claims the device for this request.
		needsClaim := awaitsRight || awaitsOwnDevice
		switch {
		case needsClaim && schema.OpenCount.Of(s.Res, primary).Get(t) > 0 && s.Env.Clock().Sub(begin) > 2*remoteUsersTimeout:
			return false, "", rules.CheckUnused(t, s.Res, primary, false)
		case own.ID != order.ID || own.State.Stale:
			return false, "", refusal.New("repeat the command", "%s", cmp.Or(own.State.Problem, "the device was closed meanwhile"))
		case own.State.Primary == "" || own.State.Socket == "":
			return false, cmp.Or(own.State.Problem, "marsd is connecting to the primary"), nil
		case written && writer.ID != own.ID && needsRight:
			return false, "", refusal.InUse.New("", "%s has opened the device meanwhile", writer.Host)
		}
		return own.State.Writes || !needsRight, "the primary has not granted the right to write; its own device may be in use", nil
	})
	if err == nil && order.Migrate {
		err = checkHiddenUsers(ctx, s, order)
	}
	if err != nil {
		return err
	}
	return awaitFuse(ctx, s)
}

// checkHiddenUsers waits until the source of a migration has claimed its device, and refuses a file system there.
func checkHiddenUsers(ctx context.Context, s *control.Session, order schema.Attachment) error {
	begin := s.Env.Clock()
	return s.AwaitChecked(ctx, "the source has counted its users", func(t *symlinktree.Snapshot) (bool, string, error) {
		source, counted := schema.Primary.Of(s.Res).Get(t), remote.Serving(t, s.Res).Counted
		if o, ok := remote.Writer(t, s.Res); ok {
			source, counted = o.Host, o.State.Counted
		}
		if source == s.Host {
			return true, "", nil
		}
		done := counted >= order.ID || (s.Env.Clock().Sub(begin) > 2*remoteUsersTimeout && s.Status().Silent(source))
		return done, source + " is claiming its device", rules.CheckSource(t, s.Res, source)
	})
}

// CloseRemotely closes the remote attachment of the host. With Force it does not wait for that host: its users get errors.
func CloseRemotely(ctx context.Context, s *control.Session) error {
	link, state := schema.OpenOrder.Of(s.Res, s.Host), schema.Opened.Of(s.Res, s.Host)
	if s.Host != s.Node && !s.NoWait {
		s.FetchNews(ctx, []string{string(s.Res)})
	}
	id := cmp.Or(link.Get(s.Tree).ID, state.Get(s.Tree).ID)
	var err error
	switch {
	case !remote.IsDisklessClient(s.Tree, s.Res, s.Host):
		if err := rules.CheckHost(s.Tree, s.Host, schema.Address.Of(s.Host).Read(s.Tree).Deleted); err != nil {
			return err // --force must not hide a typing error
		}
		s.Done("%s is not open on %s", s.Res, s.Host)
		return awaitReturn(ctx, s, 0)
	case s.Force:
		s.Warn("users of %s on %s get errors from now on; writes that they have not flushed can be lost", s.Res, s.Host)
		err = s.Apply([]change.Op{change.Delete(link.Path)})
	default:
		err = closeUnused(ctx, s, id)
	}
	if err == nil {
		err = awaitReturn(ctx, s, id)
	}
	if err == nil && !s.NoWait {
		s.Done("%s is closed on %s", s.Res, s.Host)
	}
	return err
}

// closeUnused lets marsd close the device, and withdraws that request if the device stays in use.
func closeUnused(ctx context.Context, s *control.Session, id uint64) error {
	force := forceHint(s, s.Host)
	runs, err := s.FindHost(ctx)
	if runs && s.Host != s.Node && !s.NoWait && !s.DryRun {
		var dead []string
		dead, err = s.Ask(ctx, []string{s.Host}, string(s.Res), control.ExchangeChanges)
		runs = len(dead) == 0
	}
	if err != nil {
		return err
	} else if !runs {
		return refusal.New("start it; or: "+force, "marsd on %s does not answer", s.Host)
	}
	link := schema.OpenOrder.Of(s.Res, s.Host)
	setClosing := func(s *control.Session, closing bool) error {
		order := link.Get(s.Tree)
		order.Closing = closing
		if order.ID != id || order.Auto { // marsd may be deleting such a request
			return nil
		}
		return s.Apply([]change.Op{change.Set(link.To(order))})
	}
	if err := setClosing(s, true); err != nil || s.NoWait {
		return err
	}
	begin := s.Env.Clock()
	used := false
	err = s.AwaitChecked(ctx, "the device is closed", func(t *symlinktree.Snapshot) (bool, string, error) {
		state := schema.Opened.Of(s.Res, s.Host).Get(t)
		used = state.ID == id && state.OpenCount > 0
		if used && s.Env.Clock().Sub(begin) > remoteUsersTimeout {
			return false, "", refusal.InUse.New("umount it and disconnect its clients; or: "+force, "%s",
				strings.TrimSuffix(fmt.Sprintf("device is in use on %s (open-count %d): %s", s.Host, state.OpenCount, state.Users), ": "))
		}
		return state.ID != id && link.Get(t).ID != id, cmp.Or(state.Problem, "it is in use, or has writes to flush"), nil
	})
	if err != nil && used {
		return errors.Join(err, setClosing(s.Undoing(), false))
	}
	return err
}

// awaitReturn waits until the primary has taken the right to write back from a closed remote attachment. id is 0 if it
// is unknown.
func awaitReturn(ctx context.Context, s *control.Session, id uint64) error {
	if s.NoWait || s.DryRun || !s.DaemonRuns() {
		return nil
	}
	if id == 0 && remote.Serving(s.Tree, s.Res).Writer == 0 {
		return nil
	}
	dead, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
	if err != nil {
		return err
	}
	begin := s.Env.Clock()
	return s.AwaitChecked(ctx, "the device of the primary can write", func(t *symlinktree.Snapshot) (bool, string, error) {
		primary := schema.Primary.Of(s.Res).Get(t)
		keepsRight := func(o remote.Attachment) bool { return !o.ReadOnly || o.Host == primary }
		switch {
		case remote.Serving(t, s.Res).Writer == 0 || slices.ContainsFunc(remote.Attachments(t, s.Res), keepsRight) || slices.Contains(dead, primary):
			return true, "", nil
		case schema.OpenCount.Of(s.Res, primary).Get(t) > 0 && s.Env.Clock().Sub(begin) > remoteUsersTimeout:
			s.Warn("the device of %s on %s refuses writes until its present users have closed it", s.Res, primary)
			return true, "", nil
		}
		return false, primary + " has not begun its next log", nil
	})
}

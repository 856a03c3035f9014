package exclusion

import (
	"fmt"
	"slices"

	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/loss"
	"mars/cluster/model/member"
	"mars/cluster/model/pool"
	"mars/cluster/model/verifystate"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// Operation is a long operation that has begun and not ended.
type Operation struct {
	Kind     Kind
	Host     string // the node that carries it out; of a handover or a move, the target
	Volume   string // the volume that is added or removed
	Text     string // a sentence without its full stop
	Progress string // in words; empty if it has none
	Hint     string // how it ends

	yields bool // it keeps no other operation from starting
}

// Running returns the operations on a resource, by its links. The links of a host that has failed can be out of date.
func Running(t symlinktree.Reader, r symlinktree.Resource) (list []Operation) {
	x := reader{t, r, schema.Primary.Of(r).Get(t), pool.AwaitedMembers(t, r)}
	for _, find := range []func() []Operation{x.rewind, x.volumes, x.resizes, x.verify, x.moves, x.syncs, x.handover} {
		list = append(list, find()...)
	}
	return list
}

type reader struct {
	t       symlinktree.Reader
	r       symlinktree.Resource
	primary string // the designated one
	members []string
}

// waitHint tells where an operation shows.
func (x reader) waitHint() string {
	return fmt.Sprintf("wait until it has; marsadm status %s shows the progress", x.r)
}

func (x reader) handover() []Operation {
	at, known := schema.Replay.Of(x.r, x.primary).Lookup(x.t)
	if !known || at.Origin == x.primary || schema.IsPrimary.Of(x.r, x.primary).Get(x.t) {
		return nil
	}
	return []Operation{{Kind: Handover, Host: x.primary, Text: "the handover to " + x.primary + " has not finished",
		Hint: fmt.Sprintf("on %s: marsadm why %s", x.primary, x.r)}}
}

func (x reader) rewind() []Operation {
	s := schema.Rewinding.Of(x.r, x.primary).Get(x.t)
	if s.Phase != schema.RewindRunning && s.Phase != schema.RewindUndoing {
		return nil
	}
	return []Operation{{Kind: Rewind, Host: x.primary, Text: fmt.Sprintf("a rollback of %s has not finished", x.r), Progress: s.Text,
		Hint: x.waitHint()}}
}

// OrderedLayout returns the layout that marsd on host has been asked for and has not published yet; nil if there is none.
func OrderedLayout(t schema.Reader, r symlinktree.Resource, host string) volume.Layout {
	now := schema.Layout.Of(r)
	if order := schema.Pending(t, schema.WantedLayout.Of(r, host), now); !order.Same(now.Read(t).V) {
		return order
	}
	return nil
}

func (x reader) volumes() (list []Operation) {
	add := func(name, host, progress string) Operation {
		return Operation{Kind: AddVolume, Host: host, Volume: name, Progress: progress,
			Text: fmt.Sprintf("an earlier add-volume of %s has not finished", name),
			Hint: fmt.Sprintf("repeat that command; marsadm remove-volume %s %s cancels it", x.r, name)}
	}
	if order, now := OrderedLayout(x.t, x.r, x.primary), schema.Layout.Of(x.r).Get(x.t); order != nil {
		for _, v := range order.Volumes() {
			if now.SizeOf(v.Name) == 0 {
				list = append(list, add(v.Name, x.primary, ""))
			}
		}
		for _, v := range now.Volumes() {
			if order.SizeOf(v.Name) == 0 {
				list = append(list, Operation{Kind: RemoveVolume, Host: x.primary, Volume: v.Name,
					Text: fmt.Sprintf("an earlier remove-volume of %s has not finished", v.Name),
					Hint: fmt.Sprintf("repeat it: marsadm remove-volume %s %s", x.r, v.Name)})
			}
		}
	} else if order, open := pool.NewVolume(x.t, x.r); open {
		list = append(list, add(order.Volume, "", "the pools make its disks"))
	}
	return list
}

// resizes leaves out the secondaries, because the log orders the resize for them.
func (x reader) resizes() []Operation {
	if !slices.Contains(x.members, x.primary) || diskstate.ReadSizes(x.t, x.r, x.primary).ZeroTo == 0 {
		return nil
	}
	return []Operation{{
		Kind: Resize, Host: x.primary, Text: fmt.Sprintf("the resize of %s has not finished on %s", x.r, x.primary),
		Progress: schema.Message.Of(x.r, x.primary, "inf-resize").Get(x.t).Text, Hint: x.waitHint(),
	}}
}

// OfVerify returns the kind of a scrub that begins with a mode. A scheduled one counts as a repair only once it writes,
// and keeps no other operation from starting until then.
func OfVerify(mode schema.VerifyMode) Kind {
	if mode.Repairs() && mode != schema.VerifyScheduled {
		return Repair
	}
	return Verify
}

func (x reader) verify() []Operation {
	s := verifystate.Read(x.t, x.r)
	if !s.Active() {
		return nil
	}
	op := Operation{Kind: Verify, Host: x.primary, Text: "a scrub is running",
		Hint: fmt.Sprintf("wait until it has finished, or: marsadm verify-stop %s", x.r)}
	switch mode := s.Latest().Mode; {
	case OfVerify(mode) == Repair:
		op.Kind, op.Text = Repair, "a scrub with --repair is running"
	case mode == schema.VerifyScheduled && s.Running() && s.Run.Phase == schema.PhaseRepair:
		op.Kind, op.Text = Repair, "a scheduled scrub is repairing a difference"
	case mode == schema.VerifyScheduled:
		op.yields = true
	}
	return []Operation{op}
}

func (x reader) moves() (list []Operation) {
	for _, to := range schema.Placed.Of(x.r).Get(x.t).Replicas {
		if to.Replaces != "" && schema.Disk.Of(x.r, to.Replaces).Exists(x.t) {
			list = append(list, Operation{Kind: Move, Host: to.Host, Progress: x.moved(to),
				Text: fmt.Sprintf("the move from %s to %s has not finished", to.Replaces, to.Host),
				Hint: MoveHint(x.t, x.r, to)})
		}
	}
	return list
}

// moved returns the progress of a move.
func (x reader) moved(to schema.PlacedReplica) string {
	if report := schema.TransferTo(x.t, x.r, to); report.Text != "" {
		return "snapshots and recovery window: " + report.Text
	}
	return x.copied(to.Host)
}

// MoveHint tells how an unfinished move to a replica can be finished or cancelled. It names the cancellation first if
// the move would lose data.
func MoveHint(t symlinktree.Reader, r symlinktree.Resource, to schema.PlacedReplica) string {
	h, primary := history.Read(t, r), schema.Primary.Of(r).Get(t)
	for _, m := range symlinktree.Members(t, r) {
		if h.Relate(m, primary).Kind == history.Diverged {
			return fmt.Sprintf("the move can end after the split brain; marsadm why %s shows how to resolve that", r)
		}
	}
	const move = "marsadm move %s %s %s"
	finish, cancel := fmt.Sprintf(move, r, to.Replaces, to.Host), fmt.Sprintf(move, r, to.Host, to.Replaces)
	if lost := loss.Of(t, r, loss.Replacement(t, r, to), schema.Time.Of(to.Replaces).Get(t).Time()); len(lost) > 0 {
		return fmt.Sprintf("%s cancels it; %s --force finishes it, and loses %v", cancel, finish, lost)
	}
	return fmt.Sprintf("%s finishes it; %s cancels it", finish, cancel)
}

func (x reader) syncs() (list []Operation) {
	for _, m := range x.members {
		if member.Read(x.t, x.r, m).Disk() == member.Copying {
			list = append(list, Operation{Kind: Sync, Host: m, Text: m + " is still syncing", Progress: x.copied(m),
				Hint: "wait until it has finished, or --ignore-sync"})
		}
	}
	return list
}

// copied describes how much of the device a member has.
func (x reader) copied(m string) string {
	progress := member.Read(x.t, x.r, m).Progress()
	share := float64(progress.Copied) / float64(max(1, progress.Size))
	return fmt.Sprintf("%d %% are copied", int(100*min(1, share)))
}

// Check returns the conflict, if any, between an operation and those that run on a resource. It skips the running ones
// that ignore accepts; ignore can be nil.
func Check(t symlinktree.Reader, r symlinktree.Resource, starts Kind, ignore func(Operation) bool) *Conflict {
	running := slices.DeleteFunc(Running(t, r), func(op Operation) bool { return op.yields })
	if ignore != nil {
		running = slices.DeleteFunc(running, ignore)
	}
	return find(starts, running)
}

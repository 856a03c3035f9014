package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/exclusion"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// AbsorbResource makes the resource other a volume without a copy, and deletes that resource. It never writes to a
// disk, and a repeated command continues an interrupted one:
//
//  1. It closes other on all members, when their disks are equal. marsadm up and marsadm primary undo that.
//  2. It gives these disks to the volume, and ends all memberships of other. No disk ever belongs to both resources.
//  3. It requests the volume, and deletes the rest of other.
func AbsorbResource(ctx context.Context, s *control.Session, name string, other symlinktree.Resource) error {
	if err := symlinktree.ValidName(string(other)); err != nil {
		return refusal.Usage("resource %q: %v", other, err)
	}
	if err := rules.CheckVolumeName(name); err != nil {
		return err
	}
	if other == s.Res {
		return refusal.Usage("%s cannot become a volume of itself", other)
	}
	return changeVolumes(ctx, s, name, func(in rules.LayoutInput) error {
		if schema.Placed.Of(other).Exists(s.Tree) {
			return refusal.New("add a volume with --size, and copy the data",
				"the pool disks of %s cannot go to another resource", other)
		}
		if err := rules.CheckNoNewVolume(s.Tree, s.Res); err != nil {
			return err
		}
		x := &absorption{s: s, other: s.For(string(other)), in: in}
		x.other.Command += " --from-resource"
		v, exists := schema.Layout.Of(s.Res).Get(s.Tree).Find(name)
		switch handedOver := rules.HandedOver(s.Tree, in, other); {
		case exists && handedOver:
			if err := x.deleteRest(ctx); err != nil {
				return err
			}
			return repeatedAdd(ctx, s, v)
		case exists:
			return refusal.Exists.New("choose another name", "volume %s exists already", name)
		case !schema.Size.Of(other).Exists(s.Tree):
			return refusal.NotFound.New(s.UnknownHint(), "there is no resource %s", other)
		case handedOver:
			return x.resume(ctx)
		}
		return x.start(ctx)
	})
}

// absorption holds the two resources whose disks AbsorbResource joins.
type absorption struct {
	s, other *control.Session
	in       rules.LayoutInput
}

// check refuses unless both resources are ready.
func (x *absorption) check() error {
	t := x.s.Tree.Snapshot()
	if err := rules.CheckAddVolume(t, x.in); err != nil {
		return err
	}
	return rules.CheckAbsorb(t, x.in, x.other.Res)
}

// start runs all steps.
func (x *absorption) start(ctx context.Context) error {
	s, other := x.s, x.other.Res
	if err := x.check(); err != nil {
		return err
	}
	for _, each := range []*control.Session{s, x.other} {
		if err := awaitMembers(ctx, each, "all members have caught up with "+string(each.Res), rules.Behind); err != nil {
			return err
		}
	}
	x.other.Summarize("delete the resource %s, and give its disks with their data to %s", other, s.Res)
	err := x.closeOther(ctx)
	give, end := rules.PlanHandDisksOver(s.Tree.Snapshot(), x.in, other)
	if err == nil {
		err = deliver(ctx, s, give, nil)
	}
	if err == nil {
		err = x.checkClosed(ctx)
	}
	if err != nil {
		s.Warn("%s has all its data, but may be closed. Repeat the command; or, to use it again: "+
			"marsadm up %s on each member, then marsadm primary %s", other, other, other)
		return err
	}
	return x.finish(ctx, end)
}

// awaitMembers waits until cond misses nothing about the members of the resource and its primary, which is this host.
func awaitMembers(ctx context.Context, s *control.Session, what string,
	cond func(symlinktree.Reader, symlinktree.Resource, string) (string, error),
) error {
	return s.AwaitChecked(ctx, what, func(t *symlinktree.Snapshot) (bool, string, error) {
		missing, err := cond(t, s.Res, s.Host)
		return missing == "" && err == nil, missing, err
	})
}

// closeOther demotes the primary of the other resource, and detaches it on all members when their disks are equal.
func (x *absorption) closeOther(ctx context.Context) error {
	s := x.other
	if schema.Primary.Of(s.Res).Get(s.Tree) != symlinktree.NoHost {
		if err := s.Apply(rules.PlanRelease(s.Tree.Snapshot(), s.Res)); err != nil {
			return err
		}
	}
	s = s.Unless(schema.Primary.Of(s.Res).Path, func(p string) bool { return p != symlinktree.NoHost })
	if err := awaitMembers(ctx, s, "all disks of "+string(s.Res)+" are equal", rules.Unequal); err != nil {
		return err
	}
	var off []change.Op
	var detached []control.LinkIs
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		off = append(off, change.Set(schema.Attach.Of(s.Res, m).To(false)))
		detached = append(detached, control.Reads(schema.IsAttached.Of(s.Res, m), false), s.DiskClosed(m))
	}
	if err := s.Apply(off); err != nil {
		return err
	}
	return s.AwaitLinks(ctx, "all disks of "+string(s.Res)+" are closed", detached...)
}

// checkClosed repeats all checks with the latest links, right before the step that cannot be undone.
func (x *absorption) checkClosed(ctx context.Context) error {
	s := x.other
	if err := x.check(); err != nil || s.DryRun {
		return err
	}
	t := s.Tree.Snapshot()
	missing, err := rules.Unequal(t, s.Res, s.Host)
	for _, m := range status.Members(t, string(s.Res)) {
		if schema.Attach.Of(s.Res, m).Get(t) || schema.IsAttached.Of(s.Res, m).Get(t) {
			missing = fmt.Sprintf("%s has attached it", m)
		}
	}
	if missing != "" {
		return refusal.New("repeat the command", "%s has changed meanwhile: %s", s.Res, missing)
	}
	if err != nil {
		return err
	}
	return context.Cause(ctx)
}

// resume continues a command that was interrupted after it had given the disks to the volume.
func (x *absorption) resume(ctx context.Context) error {
	t := x.s.Tree.Snapshot()
	if _, ordered := exclusion.OrderedLayout(t, x.in.Res, x.in.Host).Find(x.in.Name); !ordered {
		if err := rules.CheckAddVolume(t, x.in); err != nil {
			return err
		}
	}
	give, err := rules.PlanResumeAbsorb(t, x.in, x.other.Res)
	if err != nil {
		return err
	}
	_, end := rules.PlanHandDisksOver(t, x.in, x.other.Res)
	return x.finish(ctx, append(give, end...))
}

// finish delivers the batch that ends the memberships of the other resource, and adds the volume.
func (x *absorption) finish(ctx context.Context, end []change.Op) error {
	s := x.s.For(string(x.s.Res))
	s.NoWait = false // the rest of the other resource can only be deleted when the volume exists
	next, err := rules.NewLayout(s.Tree, s.Res, x.in.Name, schema.Size.Of(x.other.Res).Get(s.Tree))
	if err == nil {
		err = deliver(ctx, s, end, x.in.Silent)
	}
	if err == nil {
		err = orderLayout(ctx, s, next)
	}
	if err != nil {
		s.Warn("the disks of %s have all their data, but may belong to no resource now: repeat the command", x.other.Res)
		return err
	}
	if err := x.deleteRest(ctx); err != nil {
		return err
	}
	if err := awaitVolumeDevice(ctx, x.s, x.in.Name); err != nil || s.DryRun {
		return err
	}
	v, _ := next.Find(x.in.Name)
	s.Done("resource %s is the volume %s now: %d bytes on %s", x.other.Res, volume.DeviceName(s.Res, v.Name), v.Size,
		diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path)
	tellMissingDisks(s, v)
	return nil
}

// deleteRest deletes the links, logs and units of the other resource.
func (x *absorption) deleteRest(ctx context.Context) error {
	s := x.other
	if err := s.Apply(rules.PlanDelete(s.Tree.Snapshot(), s.Res, s.Logs().List(string(s.Res)))); err != nil {
		return err
	}
	s.Units.Remove(ctx, s)
	return nil
}

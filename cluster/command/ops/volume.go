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
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// The code in volume*.go has the commands about volumes: adding, removing, absorbing and enlarging them.

// changeVolumes runs a command about a volume with the latest links of all members, while no other command changes the
// disks of the resource on this node.
func changeVolumes(ctx context.Context, s *control.Session, name string, run func(rules.LayoutInput) error) error {
	if s.Host != s.Node {
		return refusal.New("run it on "+s.Host, "only %s itself can look at its disks", s.Host)
	}
	return s.Alone(ctx, func() error {
		if err := awaitOwnRole(ctx, s); err != nil {
			return err
		}
		silent, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges)
		if err != nil {
			return err
		}
		if s.DryRun { // it asks no member
			now := s.Status()
			silent = slices.DeleteFunc(rules.PeersOf(now.Tree, now.Res, s.Node), func(m string) bool { return !now.Silent(m) })
		}
		return run(rules.LayoutInput{Res: s.Res, Host: s.Host, Name: name, Silent: silent, Force: s.Force})
	})
}

// roleTimeout is how long a command about a volume waits for a designated primary that is not primary yet.
const roleTimeout = 10 * time.Second

// awaitOwnRole gives marsd the time to become primary, as it does right after create-resource. The rules refuse the
// command if that is not enough.
func awaitOwnRole(ctx context.Context, s *control.Session) error {
	starts := schema.Primary.Of(s.Res).Get(s.Tree) == s.Host && schema.Attach.Of(s.Res, s.Host).Get(s.Tree)
	if !starts || rules.Serves(s.Tree, s.Res, s.Host) || s.DryRun || !s.HostRuns() {
		return nil
	}
	short, cancel := s.Within(ctx, roleTimeout)
	defer cancel()
	err := s.AwaitLinks(short, "this node is primary", control.Reads(schema.IsPrimary.Of(s.Res, s.Host), true))
	if late := (*refusal.TimeoutError)(nil); errors.As(err, &late) {
		return nil
	}
	return err
}

// AddVolume adds a volume with the content of a disk of the primary. On another member it makes the disk a replica of
// an existing volume.
func AddVolume(ctx context.Context, s *control.Session, a rules.Disk) error {
	if a.FileSize > 0 && pool.IsMember(s.Tree, s.Res, s.Host) {
		return refusal.New(fmt.Sprintf("marsadm add-volume %s %s --size %d", s.Res, a.Volume, a.FileSize),
			"its disks are in a pool, but a size without --size would make a file in the tree")
	}
	return changeVolumes(ctx, s, a.Volume, func(in rules.LayoutInput) error {
		undo, err := makeDisk(s, &a)
		if err != nil {
			return err
		}
		if v, exists := schema.Layout.Of(s.Res).Get(s.Tree).Find(a.Volume); exists {
			return undo(giveDisk(ctx, s, v, a))
		}
		next := exclusion.OrderedLayout(s.Tree, s.Res, s.Host)
		v, ok := next.Find(a.Volume)
		sameSize := a.Size == 0 || a.Size == v.Size
		ordered := ok && diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path == a.Path && sameSize
		if !ordered {
			if next, err = prepareVolume(ctx, s, in, a); err != nil {
				return undo(err)
			}
		}
		if err := orderLayout(ctx, s, next); err != nil {
			return err
		}
		return reportAdded(ctx, s, next, a.Volume)
	})
}

// prepareVolume checks the disk of a new volume and sets its links. It returns the layout to request.
func prepareVolume(ctx context.Context, s *control.Session, in rules.LayoutInput, a rules.Disk) (volume.Layout, error) {
	if err := rules.CheckAddVolume(s.Tree, in); err != nil {
		return nil, err
	}
	if err := rules.CheckNoNewVolume(s.Tree, s.Res); err != nil {
		return nil, err
	}
	if err := checkDiskUse(s, a); err != nil {
		return nil, err
	}
	have, err := measureDisk(s, a)
	if err != nil {
		return nil, err
	}
	block, err := blockSizeOf(s, a)
	if err != nil {
		return nil, err
	}
	size := a.Size
	if size == 0 {
		size = have / rules.PageSize * rules.PageSize
	} else if size > have {
		return nil, refusal.New("enlarge the disk, or ask for less", "size %d is more than the %d bytes of %s", size, have, a.Path)
	}
	if err := confirmContent(s, a); err != nil {
		return nil, err
	}
	next, err := rules.NewLayout(s.Tree, s.Res, a.Volume, size)
	if err != nil {
		return nil, err
	}
	if err := forgetDisks(ctx, s, in); err != nil {
		return nil, err
	}
	tellUnusedRest(s, a, have)
	return next, s.Apply([]change.Op{rules.PlanEqualDisk(s.Tree, s.Res, s.Host, a.Volume, a.Path),
		change.Set(schema.VolumeBlockSize.Of(s.Res, a.Volume).To(block))})
}

// forgetDisks deletes the old links of other members that could apply to a new volume.
func forgetDisks(ctx context.Context, s *control.Session, in rules.LayoutInput) error {
	forget, err := rules.PlanForgetDisks(s.Tree, in)
	if err != nil || len(forget) == 0 {
		return err
	}
	return deliver(ctx, s, forget, in.Silent)
}

// deliver applies a batch, and waits until all members have it, except those that are known to be unreachable.
func deliver(ctx context.Context, s *control.Session, batch []change.Op, silent []string) error {
	if err := s.Apply(batch); err != nil {
		return err
	}
	members := slices.DeleteFunc(status.Members(s.Tree, string(s.Res)), func(m string) bool {
		return m == s.Node || slices.Contains(silent, m)
	})
	// The first answer can belong to an exchange that began before the batch.
	for range 2 {
		dead, err := s.Ask(ctx, members, string(s.Res), control.ExchangeChanges)
		if err != nil {
			return err
		}
		if len(dead) > 0 {
			return refusal.New("bring it back, and repeat the command", "%s does not answer any more", rules.Words(dead))
		}
	}
	return nil
}

// answerToLayout reports whether the resource has the layout that was requested at a stamp, or why it will not get it.
func answerToLayout(t *symlinktree.Snapshot, s *control.Session, next volume.Layout, ordered symlinktree.Stamp) (done bool, refused error) {
	now := schema.Layout.Of(s.Res).Get(t)
	switch said := schema.Message.Of(s.Res, s.Host, message.KeyResize).Read(t); {
	case next.LeadsTo(now):
		return true, nil
	case said.V.Text != "" && said.Stamp > ordered:
		return false, errors.New(said.V.Text)
	case !now.LeadsTo(next):
		return false, refusal.New("repeat the command", "another command has changed the volumes or their sizes meanwhile")
	}
	return false, nil
}

// orderLayout asks marsd for a layout, and waits until the resource has it. It then deletes the request, also after a
// failure.
func orderLayout(ctx context.Context, s *control.Session, next volume.Layout) error {
	link := schema.WantedLayout.Of(s.Res, s.Host)
	if err := s.Apply([]change.Op{change.Set(link.To(next))}); err != nil || s.NoWait {
		return err
	}
	ordered := link.Read(s.Tree).Stamp
	// marsd cancels a request by publishing the old volumes again.
	renew := func(t *symlinktree.Snapshot) error {
		published := schema.Layout.Of(s.Res).Read(t).Stamp
		done, refused := answerToLayout(t, s, next, ordered)
		if done || refused != nil || published <= ordered {
			return nil
		}
		ordered = published
		return s.Undoing().Apply([]change.Op{change.Set(link.To(next))})
	}
	err := s.AwaitRenewing(ctx, "the volumes have changed", renew, func(t *symlinktree.Snapshot) (bool, string, error) {
		if done, refused := answerToLayout(t, s, next, ordered); done || refused != nil {
			return done, "", refused
		}
		return false, "marsd has not carried out the request", rules.CheckDesignated(t, s.Res, s.Host)
	})
	if s.Host != s.Node { // a primary refuses that other nodes delete its requests; this one ends with the next layout
		return withHint(s.Explain(err, message.KeyResize), "the request stays; repeat the command")
	}
	err = withHint(s.Explain(err, message.KeyResize), "the request is withdrawn; repeat the command if it is still wanted")
	if withdrawn := s.Undoing().Apply([]change.Op{change.Delete(link.Path)}); err == nil {
		return withdrawn
	} else if withdrawn != nil {
		s.Warn("marsd may still carry out the request: %v", withdrawn)
	}
	return err
}

// reportAdded waits for the device of a volume that the primary has requested, and names the members that need a disk.
func reportAdded(ctx context.Context, s *control.Session, l volume.Layout, name string) error {
	v, _ := l.Find(name)
	device, path := volume.DeviceName(s.Res, name), diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path
	if s.NoWait {
		s.Done("volume %s is requested: %d bytes on %s", device, v.Size, path)
	} else if err := awaitVolumeDevice(ctx, s, name); err != nil {
		return err
	} else {
		s.Done("added volume %s: %d bytes on %s", device, v.Size, path)
	}
	tellMissingDisks(s, v)
	return nil
}

// tellMissingDisks tells what to type on the members that have no disk for a volume.
func tellMissingDisks(s *control.Session, v volume.Volume) {
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		if m != s.Host && diskstate.VolumeDisk(s.Tree, s.Res, m, v).Path == "" && !pool.IsMember(s.Tree, s.Res, m) {
			s.Done("%s has no replica of %s yet; on %s: marsadm add-volume %s %s DISK",
				m, volume.DeviceName(s.Res, v.Name), m, s.Res, v.Name)
		}
	}
}

// awaitVolumeDevice waits until the primary exports a volume, and has its block device if the first volume has one.
func awaitVolumeDevice(ctx context.Context, s *control.Session, name string) error {
	if _, incomplete := schema.CloneOf(s.Tree, s.Res); s.NoWait || incomplete {
		return nil
	}
	state := schema.Volume.Of(s.Res, s.Host, name)
	err := s.WhileSwitched(true, schema.Attach).AwaitChecked(ctx, "the device is present",
		func(t *symlinktree.Snapshot) (bool, string, error) {
			present := state.Get(t).Socket != "" && schema.DeviceOn.Of(s.Res, s.Host).Get(t)
			return present, rules.Describe(t, state), rules.CheckDesignated(t, s.Res, s.Host)
		})
	if err != nil {
		return s.Explain(err, deviceKeys...)
	}
	if BlockDevice(s.Tree, s.Res, s.Host, volume.First) != "" {
		return awaitBlockDeviceBriefly(ctx, s, "the block device")
	}
	return awaitFuse(ctx, s)
}

// giveDisk makes a disk a replica of an existing volume. On the primary it only finishes an earlier command.
func giveDisk(ctx context.Context, s *control.Session, v volume.Volume, a rules.Disk) error {
	device, primary := volume.DeviceName(s.Res, v.Name), rules.Serves(s.Tree, s.Res, s.Host)
	switch has := rules.HasDisk(s.Tree, s.Res, s.Host, a); {
	case has && primary:
		return repeatedAdd(ctx, s, v)
	case has:
		s.Done("%s is the disk of %s on %s already", a.Path, device, s.Host)
		return nil
	case primary:
		hint := "choose another name"
		if diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path == a.Path {
			hint = rules.SizeHint(device, v.Size, a.Size)
		}
		return refusal.Exists.New(hint, "volume %s exists already: %d bytes on %s",
			v.Name, v.Size, diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path)
	}
	if err := rules.CheckGiveDisk(s.Tree, s.Res, s.Host, v, a); err != nil {
		return err
	}
	have, err := measureUnused(s, a)
	if err != nil {
		return err
	}
	if err := rules.CheckDiskSize(s.Tree, s.Res, a, have); err != nil {
		return err
	}
	if err := confirmOverwrite(ctx, s, a); err != nil {
		return err
	}
	s.Summarize("overwrite %s on %s with a replica of %s", a.Path, s.Host, device)
	if err := s.Apply([]change.Op{rules.PlanDisk(s.Res, s.Host, v, a.Path)}); err != nil {
		return err
	}
	s.Done("%s copies %s to %s, which is overwritten; marsadm view %s shows the progress", s.Host, device, a.Path, s.Res)
	for _, sw := range []schema.Flag{schema.Attach, schema.AllowSync} {
		if !sw.Of(s.Res, s.Host).Get(s.Tree) {
			s.Warn("the switch %s is off on %s: the copy begins after marsadm up %s", sw.Row.Name(), s.Host, s.Res)
		}
	}
	return nil
}

// repeatedAdd finishes an add-volume on the primary whose volume exists.
func repeatedAdd(ctx context.Context, s *control.Session, v volume.Volume) error {
	if err := deleteDoneOrder(s); err != nil {
		return err
	}
	if err := awaitVolumeDevice(ctx, s, v.Name); err != nil {
		return err
	}
	s.Done("volume %s exists already, with %s on %s", volume.DeviceName(s.Res, v.Name), diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path, s.Host)
	tellMissingDisks(s, v)
	return nil
}

// deleteDoneOrder deletes a request that marsd has carried out after its command had ended.
func deleteDoneOrder(s *control.Session) error {
	if exclusion.OrderedLayout(s.Tree, s.Res, s.Host) != nil || s.Host != s.Node {
		return nil
	}
	return s.Apply(rules.DeleteAll(s.Tree, schema.WantedLayout.Of(s.Res, s.Host).Path))
}

// removeVolume removes a volume from the resource. Its pool disks are deleted, and other disks stay as they are.
func removeVolume(ctx context.Context, s *control.Session, name string) error {
	return changeVolumes(ctx, s, name, func(in rules.LayoutInput) error { return removeOnPrimary(ctx, s, in) })
}

// removeOnPrimary removes a volume. The session is on the primary, and holds the lock.
func removeOnPrimary(ctx context.Context, s *control.Session, in rules.LayoutInput) error {
	name := in.Name
	now, ordered := schema.Layout.Of(s.Res).Get(s.Tree), exclusion.OrderedLayout(s.Tree, s.Res, s.Host)
	v, exists := now.Find(name)
	if !exists {
		return removeAbsent(s, name)
	}
	next := now.Remove(name)
	if !next.Same(ordered) {
		if err := checkRemovable(ctx, s, in); err != nil {
			return err
		}
	}
	for _, m := range status.Members(s.Tree, string(s.Res)) {
		if schema.Protected.Of(s.Res, m).Get(s.Tree) {
			s.Warn("%s protects its recovery window, and gets no new data until you run there: marsadm set-protection %s off", m, s.Res)
		}
	}
	device, path := volume.DeviceName(s.Res, name), diskstate.VolumeDisk(s.Tree, s.Res, s.Host, v).Path
	if err := orderLayout(ctx, s, next); err != nil {
		return err
	}
	if s.NoWait {
		s.Done("the removal of volume %s is requested", device)
		return nil
	}
	release := rules.PlanReleaseVolume(s.Tree, s.Res, name)
	if err := s.Apply(append(release, rules.PlanForgetVolume(s.Tree, s.Res, s.Host, name)...)); err != nil {
		return err
	}
	if len(release) > 0 {
		s.Done("removed volume %s; each member deletes its pool disk when it has replayed all writes to it", device)
		return nil
	}
	s.Done("removed volume %s; its disks stay as they are, on %s: %s", device, s.Host, path)
	return nil
}

// checkRemovable refuses unless a volume can be removed. It asks marsd for the present users first.
func checkRemovable(ctx context.Context, s *control.Session, in rules.LayoutInput) error {
	if _, err := s.Ask(ctx, []string{s.Node}, string(s.Res), control.ExchangeChanges); err != nil {
		return err
	}
	return rules.CheckRemoveVolume(s.Tree, in)
}

// removeAbsent handles the removal of a volume that the resource does not have. It cancels a request to add it, and
// succeeds if a volume of that name has been removed.
func removeAbsent(s *control.Session, name string) error {
	if _, ok := exclusion.OrderedLayout(s.Tree, s.Res, s.Host).Find(name); ok {
		if s.Host != s.Node {
			return refusal.New("run it on "+s.Host, "only the primary can withdraw the request to add %s", name)
		}
		if err := s.Apply([]change.Op{change.Delete(schema.WantedLayout.Of(s.Res, s.Host).Path)}); err != nil {
			return err
		}
		s.Done("the request to add %s is withdrawn", volume.DeviceName(s.Res, name))
		return nil
	}
	if order, open := pool.NewVolume(s.Tree, s.Res); open && order.Volume == name {
		s.Done("the request for the pool disks of %s is withdrawn", volume.DeviceName(s.Res, name))
		return s.Apply(rules.PlanWithdrawOrder(s.Tree, s.Res))
	}
	block := schema.VolumeBlockSize.Of(s.Res, name).Read(s.Tree)
	if block.State == schema.Missing && !block.Deleted {
		_, err := rules.FindVolume(s.Tree, s.Res, name)
		return err
	}
	orderErr := deleteDoneOrder(s)
	releaseErr := s.Apply(rules.PlanReleaseVolume(s.Tree, s.Res, name))
	if err := cmp.Or(orderErr, releaseErr); err != nil {
		return err
	}
	s.Done("%s has no volume %s any more", s.Res, name)
	return nil
}

package ops

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/message"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// publishDiskSize publishes the size of the disk of this node, which may have grown just now. The other members do so
// when they are asked for changes.
func publishDiskSize(s *control.Session) error {
	disk, member := schema.Disk.Of(s.Res, s.Host).Lookup(s.Tree)
	if !member || s.Host != s.Node {
		return nil
	}
	size, err := s.Env.DiskSize(disk, false)
	if err != nil {
		return nil // marsd publishes the size of a disk that only it can open
	}
	link := schema.DiskSize.Of(s.Res, s.Host)
	if link.Is(s.Tree, size) {
		return nil
	}
	return s.Apply([]change.Op{change.Set(link.To(size))})
}

// resize enlarges a volume to wanted bytes; 0: to the size of the smallest disk. The new part consists of zeroes.
// With keepContent it has the content of the primary's disk, which the other members copy.
func resize(ctx context.Context, s *control.Session, name string, wanted int64, keepContent bool) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	if _, err := s.WaitCluster(ctx, string(s.Res), control.ExchangeChanges); err != nil {
		return err
	}
	if name != volume.First { // only marsd publishes the size of that disk
		if _, err := s.Ask(ctx, []string{s.Node}, string(s.Res), control.ExchangeChanges); err != nil {
			return err
		}
	}
	if err := publishDiskSize(s); err != nil {
		return err
	}
	size, err := rules.CheckResize(s.Tree, s.Res, s.Host, name, wanted)
	if err != nil {
		return err
	}
	if !keepContent {
		if err := confirmZeroing(s, name, size); err != nil {
			return err
		}
	}
	if !schema.Layout.Of(s.Res).Get(s.Tree).IsPlain() {
		return resizeVolume(ctx, s, name, size, keepContent)
	}
	switch now := diskstate.ReadSizes(s.Tree, s.Res, s.Host); {
	case now.Device == size && now.ZeroTo > size:
		return cancelResize(s, now)
	case now.Device == size && wanted == 0:
		return awaitSize(ctx, s, size, howToGrow(s, name, rules.DisksBelow(s.Tree, s.Res, name, size+rules.PageSize)))
	case now.Device == size:
		return awaitSize(ctx, s, size, howToGrow(s, name, "the disks of all members first"))
	case keepContent:
		err = resizeKeeping(s, size)
	default:
		err = requestSize(s, size)
	}
	if err != nil {
		return err
	}
	return awaitSize(ctx, s, size, "now")
}

// howToGrow returns the end of the message for a volume that has the requested size already. disks names the disks that
// are too small for more.
func howToGrow(s *control.Session, name, disks string) string {
	if pool.IsMember(s.Tree, s.Res, s.Host) {
		return fmt.Sprintf("already; to let it grow: marsadm resize %s SIZE", volume.DeviceName(s.Res, name))
	}
	return "already; to let it grow, enlarge " + disks
}

// requestSize asks the members to zero their disks up to size. The request gets a new stamp even if it is repeated.
func requestSize(s *control.Session, size int64) error {
	return s.Apply([]change.Op{change.SetAt(schema.GrowTo.Of(s.Res).Path, strconv.FormatInt(size, 10), s.Tree.Clock().Now())})
}

// cancelResize withdraws a request that the primary has not carried out yet.
func cancelResize(s *control.Session, now diskstate.Sizes) error {
	if err := s.Apply([]change.Op{change.Delete(schema.GrowTo.Of(s.Res).Path)}); err != nil {
		return err
	}
	s.Done("the resize of %s to %d bytes is cancelled; it has %d bytes", s.Res, now.ZeroTo, now.Device)
	return nil
}

// resizeKeeping enlarges the resource without zeroing: the new part keeps the content of the primary's disk.
func resizeKeeping(s *control.Session, size int64) error {
	if missing := rules.MissingSize(s.Tree, s.Res, s.Host); missing != "" {
		return refusal.New("marsadm why "+string(s.Res), "%s", missing)
	}
	warnCopying(s, rules.CompleteReplicas(s.Tree, s.Res, s.Host))
	for _, o := range rules.PlanResizeKeeping(s.Tree, s.Res, s.Host, size, s.Tree.Clock().Now()) {
		if err := s.Apply([]change.Op{o}); err != nil {
			return err
		}
	}
	return nil
}

// warnCopying warns of the members that have to copy the new part.
func warnCopying(s *control.Session, members []string) {
	if len(members) > 0 {
		s.Warn("the new part keeps the content of the disk of %s: %s must copy it, and until then can neither be promoted nor confirm a FLUSH",
			s.Host, strings.Join(members, " and "))
	}
	for _, m := range members {
		if schema.ReplayDelay.Of(s.Res, m).Get(s.Tree) > 0 {
			s.Warn("%s delays its replay: its copy no longer matches an earlier point in time, and stays inconsistent for the time of its delay", m)
		}
	}
}

// awaitSize reports the size of the resource once the primary has it. The parameter when is the end of that message,
// such as "now".
func awaitSize(ctx context.Context, s *control.Session, size int64, when string) error {
	if !s.NoWait {
		if err := awaitGrown(ctx, s, size); err != nil {
			return err
		}
	} else if diskstate.ReadSizes(s.Tree, s.Res, s.Host).Device < size {
		s.Done("resource %s grows to %d bytes when %s has zeroed the new part of its disk", s.Res, size, s.Host)
		return nil
	}
	s.Done("resource %s has %d bytes %s", s.Res, size, when)
	warnOldSize(s, volume.First, size)
	return nil
}

// awaitGrown waits until the resource and its device on the primary have this size, or marsd reports that it cannot
// zero its disk.
func awaitGrown(ctx context.Context, s *control.Session, size int64) error {
	links := []control.LinkIs{control.Reads(schema.Size.Of(s.Res), size)}
	// marsd publishes it only where it can change the size of an open device
	if open := schema.DeviceSize.Of(s.Res, s.Host); open.Exists(s.Tree) {
		links = append(links, control.Reads(open, size))
	}
	var failed error
	err := s.Await(ctx, s.Where(), "the device has grown", []string{s.Res.Dir(), schema.StatusDir.Of(s.Res, s.Host).Path},
		func(t *symlinktree.Snapshot) (bool, string) {
			missing := control.Unmet(t, links)
			if missing == "" || diskstate.ReadSizes(t, s.Res, s.Host).ZeroTo == 0 {
				return missing == "", missing
			}
			request, _ := t.Entry(schema.GrowTo.Of(s.Res).Path)
			if said := schema.Message.Of(s.Res, s.Host, message.KeyResize).Read(t); said.State == schema.Present &&
				said.Stamp > request.Stamp {
				failed = fmt.Errorf("%s; marsd tries again, and marsadm resize %s %d cancels that",
					said.V.Text, s.Res, diskstate.ReadSizes(t, s.Res, s.Host).Device)
			}
			return failed != nil, fmt.Sprintf(
				"%s zeroes the new part of its disk, also after this command has ended; marsadm why %s shows the progress",
				s.Host, s.Res)
		})
	return errors.Join(err, failed)
}

// awaitFullSize waits until the replica of this host has the size of the device, so that a handover does not shrink it.
func awaitFullSize(ctx context.Context, s *control.Session) error {
	// A replica that grows by a layout record in the log would wait in vain in two cases. Without a primary, that
	// record may never arrive. With a replay delay, rules.CheckPositions refuses the handover anyway.
	serves := rules.Serves(s.Tree, s.Res, rules.OldPrimary(s.Tree, s.Res))
	inVain := diskstate.ReadSizes(s.Tree, s.Res, s.Host).ByLog && (!serves || schema.ReplayDelay.Of(s.Res, s.Host).Get(s.Tree) > 0)
	if rules.MissingSize(s.Tree, s.Res, s.Host) == "" || inVain {
		return nil
	}
	err := s.AwaitChecked(ctx, "the replica has the size of the device", func(t *symlinktree.Snapshot) (bool, string, error) {
		missing := rules.MissingSize(t, s.Res, s.Host)
		return missing == "", missing, nil
	})
	if err != nil {
		return s.Explain(err, message.KeyResize)
	}
	return nil
}

package ops

import (
	"context"
	"fmt"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/symlinktree"
)

// resizeVolume enlarges a volume of a resource that has or had further volumes. size has passed rules.CheckResize.
func resizeVolume(ctx context.Context, s *control.Session, name string, size int64, keepContent bool) error {
	l, device := schema.Layout.Of(s.Res).Get(s.Tree), volume.DeviceName(s.Res, name)
	now, growing := l.SizeOf(name), rules.GrowingLayout(s.Tree, s.Res).SizeOf(name)
	switch {
	case keepContent:
		return refusal.New("leave --keep-content out", "the new part can only be zeroed in a resource that has or had further volumes")
	case size == now && growing > now:
		if err := s.Apply([]change.Op{change.Delete(schema.GrowTo.Of(s.Res).Path)}); err != nil {
			return err
		}
		s.Done("the resize of %s to %d bytes is cancelled; it has %d bytes", device, growing, now)
		return nil
	case size == now:
		s.Done("volume %s has %d bytes %s", device, now, howToGrow(s, name, rules.DisksBelow(s.Tree, s.Res, name, now+rules.PageSize)))
		return nil
	}
	request := schema.GrowToLayout.Of(s.Res)
	if err := s.Apply([]change.Op{change.Set(request.To(l.Grow(name, size)))}); err != nil {
		return err
	}
	if s.NoWait {
		s.Done("volume %s grows to %d bytes when %s has zeroed the new part of its disk", device, size, s.Host)
		return nil
	}
	ordered := request.Read(s.Tree).Stamp
	err := s.AwaitChecked(ctx, "the device has grown", func(t *symlinktree.Snapshot) (bool, string, error) {
		published, open := schema.Layout.Of(s.Res).Read(t), schema.DeviceSize.Of(s.Res, s.Host).Get(t)
		if name != volume.First {
			open = schema.Volume.Of(s.Res, s.Host, name).Get(t).DeviceSize
		}
		switch said := schema.Message.Of(s.Res, s.Host, message.KeyResize).Read(t); {
		case published.V.SizeOf(name) >= size:
			return open == 0 || open >= size, fmt.Sprintf("the device still has %d bytes", open), nil
		case said.V.Text != "" && said.Stamp > ordered:
			return false, "", fmt.Errorf("%s; marsd tries again, and marsadm resize %s %d cancels that", said.V.Text, device, now)
		case published.Stamp > ordered:
			return false, "", refusal.New("repeat the command", "the volumes have changed meanwhile")
		}
		return false, fmt.Sprintf(
			"%s zeroes the new part of its disk, also after this command has ended; marsadm why %s shows the progress",
			s.Host, s.Res), nil
	})
	if err != nil {
		return err
	}
	s.Done("volume %s has %d bytes now", device, size)
	warnOldSize(s, name, size)
	return nil
}

package ops

import (
	"context"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// ActivateGuest makes this host a guest. It fetches the latest state of the cluster first; in the original that needs
// an update-cluster by hand.
func ActivateGuest(ctx context.Context, s *control.Session) error {
	if status.IsMember(s.Tree, string(s.Res), s.Host) {
		return refusal.Exists.New("", "%s is a member of it, which is more than a guest", s.Host)
	}
	if !schema.Size.Of(s.Res).Exists(s.Tree) && !s.NoWait {
		if err := s.FindResources(ctx, []string{string(s.Res)}); err != nil {
			return err
		}
	}
	if !schema.Size.Of(s.Res).Exists(s.Tree) && !s.DryRun {
		return refusal.NotFound.New(s.UnknownHint(), "no such resource")
	}
	batch := []change.Op{change.Mkdir(schema.StatusDir.Of(s.Res, s.Host).Path),
		change.Set(schema.Device.Of(s.Res, s.Host).To(string(s.Res)))}
	if s.Host == s.Node { // the status of another node does not count
		batch = append(batch, change.Set(schema.DeviceOn.Of(s.Res, s.Host).To(false)))
	}
	return s.Apply(batch)
}

// DeactivateGuest stops following the resource.
func DeactivateGuest(_ context.Context, s *control.Session) error {
	if err := rules.CheckGuest(s.Tree, s.Res, s.Host); err != nil {
		return err
	}
	batch := []change.Op{change.Delete(schema.Device.Of(s.Res, s.Host).Path)}
	for _, e := range s.Tree.List(schema.StatusDir.Of(s.Res, s.Host).Path) {
		batch = append(batch, change.Delete(e.Path))
	}
	return s.Apply(batch)
}

package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/volume"
	"mars/internal/format/wording"
	"mars/internal/storage/timeline"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// Clone creates a resource in pools from a point in time that this node has of the session's resource; "": the present.
// This node becomes its primary. q tells where the replicas go. An incomplete clone of the same resource is continued.
func Clone(ctx context.Context, s *control.Session, name, at string, q pool.Request) error {
	q.Copies = cmp.Or(q.Copies, len(q.Nodes), 2)
	target := s.For(name)
	if err := checkClone(s, target, at, q); err != nil {
		return err
	}
	if len(q.Nodes) == 0 {
		q.Nodes = []string{s.Node}
	}
	q.Block = schema.BlockSize.Of(s.Res).Get(s.Tree)
	q.Clone.Source = string(s.Res)
	var failed error
	complete := false
	err := withSnapshot(ctx, s, SnapshotOptions{At: at}, func(snap status.SnapshotReport) {
		q.Size = snap.SizeBytes
		q.Clone.Snapshot = snap.Name
		q.Clone.Moment = repeatable(s, at, snap)
		warnOmitted(s, snap)
		failed = provisionClone(ctx, whileReplicasLive(target), q, furtherVolumes(snap))
		if failed == nil {
			failed = target.Quietly().Apply(rules.PlanClonedSettings(s.Status(), target.Res).Batch)
		}
		if failed == nil {
			failed = copySnapshot(ctx, target, q.Clone, false)
		}
		complete = refusal.IsFinished(failed)
		if complete {
			s.Done("%s has the content of %s on %s at %s", name, s.Res, s.Node, snap.Position)
			tellUncloned(s, target.Res)
			warnChangedSource(s)
			failed = refusal.Join([]error{failed, ReportSnapshotDoubt(s, snap)})
		}
	})
	switch {
	case complete:
		return failed // marsd has read the whole snapshot, so its later end does not matter
	case s.DryRun && err == nil:
		return planClone(ctx, s, target, q)
	}
	warnIncomplete(target)
	return cmp.Or(failed, err)
}

// warnIncomplete tells how to go on after a failure, if that has left the session's resource incomplete.
func warnIncomplete(s *control.Session) {
	if _, incomplete := schema.CloneOf(s.Tree, s.Res); incomplete {
		s.Warn("%s is incomplete, and has no device: repeat the command, or: marsadm delete-resource %[1]s", s.Res)
	}
}

// checkClonePrimary refuses to continue a clone on another node than the primary.
func checkClonePrimary(s *control.Session, order schema.CloneOrder) error {
	switch primary := schema.Primary.Of(s.Res).Get(s.Tree); primary {
	case "", s.Node:
		return nil
	case symlinktree.NoHost:
		return refusal.New(fmt.Sprintf("first: marsadm primary %s", s.Res), "%s is %s, and has no primary", s.Res, order.Describe())
	default:
		return refusal.New("run it on "+primary, "%s is %s, and has the primary %s", s.Res, order.Describe(), primary)
	}
}

// checkClone has the checks of Clone that need no snapshot.
func checkClone(s, target *control.Session, at string, q pool.Request) error {
	if err := symlinktree.ValidName(string(target.Res)); err != nil {
		return refusal.Usage("resource %q: %v", target.Res, err)
	}
	order, _ := schema.CloneOf(s.Tree, target.Res)
	switch {
	case target.Res == "all":
		return refusal.Usage("all is no name for a resource")
	case s.NoWait || s.Host != s.Node:
		return refusal.Usage("this node copies the data while the command runs, so --no-wait and --host do not apply")
	case len(q.Nodes) > 0 && q.Nodes[0] != s.Node:
		return refusal.Usage("--on has to begin with this node, which copies the data")
	case rules.Exists(s.Tree, string(target.Res)) && order.Source != string(s.Res):
		return cloneExists(target)
	}
	if err := checkClonePrimary(target, order); err != nil {
		return err
	}
	if err := rules.CheckComplete(s.Tree, s.Res); err != nil || at != "" {
		return err
	}
	if err := rules.CheckDiskHasPosition(s.Tree, s.Res, s.Node); err != nil { // a snapshot could lack a volume
		return err
	}
	if order.Source != "" { // an earlier command has chosen the content
		return nil
	}
	return confirmLag(s)
}

// confirmLag needs consent to clone the present content of a member that lacks the latest writes.
func confirmLag(s *control.Session) error {
	c := s.Status()
	lag, primary := c.Report(s.Node).Replay.Lag, c.Designated()
	var stale string
	switch {
	case rules.Serves(s.Tree, s.Res, s.Node):
		return nil
	case lag != nil && *lag >= 1:
		stale = fmt.Sprintf("%s lags by %s, so the clone lacks the latest writes", s.Node, wording.SpanText(*lag))
	case primary != "" && c.Silent(primary):
		stale = fmt.Sprintf("the primary %s is unreachable, so the clone can lack the latest writes", primary)
	default:
		return nil
	}
	if lagsAsIntended(s) {
		s.Warn("%s", stale)
		return nil
	}
	return s.RequireConsent(control.Hazard{Effects: []string{stale}, Question: "Clone that content?",
		Remedy: "run the command on the primary, or choose a point in time with --at", Code: refusal.Precondition})
}

// warnOmitted warns of the volumes of the source that a clone of a snapshot does not get.
func warnOmitted(s *control.Session, snap status.SnapshotReport) {
	for _, v := range schema.Layout.Of(s.Res).Get(s.Tree).Volumes() {
		if v.Name != volume.First && !slices.ContainsFunc(snap.Volumes, func(x status.SnapshotVolumeReport) bool { return x.Name == v.Name }) {
			s.Warn("that recovery point lacks the volume %s, so the clone has only the other volumes", volume.DeviceName(s.Res, v.Name))
		}
	}
}

func cloneExists(target *control.Session) error {
	return refusal.Exists.New("choose another name", "the resource %s exists already", target.Res)
}

// repeatable returns a typed point in time in a form that means the same later.
func repeatable(s *control.Session, at string, snap status.SnapshotReport) string {
	m, err := timeline.ParsePointInTime(at, s.Env.Now())
	if err == nil && !m.Time.IsZero() && !schema.Snapshot.Of(s.Res, s.Node, at).Exists(s.Tree) {
		return snap.Position
	}
	return at
}

// planClone ends a dry run, which has no snapshot, with the present size of the source.
func planClone(ctx context.Context, s, target *control.Session, q pool.Request) error {
	q.Size = schema.Layout.Of(s.Res).Get(s.Tree).SizeOf(volume.First)
	if !schema.Placed.Of(target.Res).Exists(s.Tree) {
		if err := provision(ctx, target, q); err != nil {
			return err
		}
	}
	target.Summarize("copy all volumes of that snapshot to %s", target.Res)
	tellUncloned(s, target.Res)
	return nil
}

// cloneVolume is a volume that a clone gets. Sizes are bytes.
type cloneVolume struct {
	name        string
	size, block int64 // block 0: the default
}

// furtherVolumes returns those of a snapshot.
func furtherVolumes(snap status.SnapshotReport) []cloneVolume {
	return lists.Map(snap.Volumes, func(v status.SnapshotVolumeReport) cloneVolume {
		return cloneVolume{name: v.Name, size: v.SizeBytes}
	})
}

// provisionClone makes a clone with its further volumes, as far as an earlier command has not.
func provisionClone(ctx context.Context, s *control.Session, q pool.Request, further []cloneVolume) (err error) {
	if _, begun := schema.CloneOf(s.Tree, s.Res); begun {
		err = finishProvision(ctx, s, pool.Replicas(s.Tree, s.Res), nil)
	} else {
		err = provision(ctx, s, q)
	}
	if err != nil {
		return err
	}
	if order, _ := schema.CloneOf(s.Tree, s.Res); !q.Clone.Continues(order) { // another command may have made it
		return cloneExists(s)
	}
	wanted := append([]cloneVolume{{name: volume.First, size: q.Size}}, further...)
	for _, v := range schema.Layout.Of(s.Res).Get(s.Tree).Volumes() {
		if !slices.ContainsFunc(wanted, func(w cloneVolume) bool { return w.name == v.Name && w.size == v.Size }) {
			return refusal.Exists.New("name its original point in time with --at, or choose another name",
				"the incomplete resource %s has other volumes or sizes than this recovery point", s.Res)
		}
	}
	for _, v := range further {
		if err := AddPoolVolume(ctx, s, NewVolume{Name: v.name, Size: v.size}); err != nil {
			return err
		}
		if v.block > 0 {
			if err := s.Quietly().Apply([]change.Op{change.Set(schema.VolumeBlockSize.Of(s.Res, v.name).To(v.block))}); err != nil {
				return err
			}
		}
	}
	return nil
}

package rules

import (
	"slices"
	"strings"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/model/pool"
	"mars/cluster/model/setting"
	"mars/cluster/model/trust"
	"mars/cluster/status"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// InheritedSettings has the settings that a new replica or resource gets from another one, as their rows in package setting
// define. It leaves out the settings that are setting.Passed, and an archive that the policy continues.
type InheritedSettings struct {
	Batch  []change.Op
	Copied []setting.Value // by Batch
	Left   []setting.Value // they do not follow
}

// PlanMovedSettings gives the new replica of a move the settings of the old one.
func PlanMovedSettings(c *status.Context, m Move, force bool) InheritedSettings {
	if IsCancellation(c.Tree, c.Resource(), m) {
		return InheritedSettings{}
	}
	to, _ := schema.Placed.Of(c.Resource()).Get(c.Tree).On(m.To)
	return inherit(*c, m.From, m.To, func(row *setting.Row) setting.Fate {
		if row == setting.Protection.Row && m.From != c.Node && !to.Protect { // only its own node can pass it
			return setting.Named
		}
		if row == setting.Archive.Row && force && schema.Archived.Of(c.Resource(), m.To).Get(c.Tree).Keep == 0 { // it is not handed over
			return setting.Named
		}
		return row.Fates.Move
	})
}

// PlanReplacedSettings gives a replacement the settings of the copy that it makes up for.
func PlanReplacedSettings(c *status.Context, replica schema.PlacedReplica) InheritedSettings {
	if replica.Inherits == "" {
		return InheritedSettings{}
	}
	return inherit(*c, replica.Inherits, replica.Host, func(row *setting.Row) setting.Fate { return row.Fates.Replacement })
}

// inherit plans the settings in force of one replica for another one. That keeps the values that it has already.
func inherit(c status.Context, from, to string, fateOf func(*setting.Row) setting.Fate) (in InheritedSettings) {
	_, archiveContinues := NextArchiveWriter(ReadPolicies(&c), from)
	c.Host = from
	t, r := c.InForce().Tree, c.Resource()
	for _, v := range replicaValues(t, r, from) {
		op := copyTo(v, to)
		own, hasOwn := t.Get(op.Path)
		switch fate := fateOf(v.Row); {
		case fate != setting.Named && !fate.Copies(), own == op.Value:
		case v.Row == setting.Archive.Row && archiveContinues:
		case fate == setting.Named, v.Broken, hasOwn, fate == setting.CopiedToSecondary && takesRole(t, r, from, to),
			fate == setting.Copied && trust.IsBackup(t, from): // it must not decide whom a member trusts, or when that stops logging
			in.Left = append(in.Left, v)
		default:
			in.Batch, in.Copied = append(in.Batch, op), append(in.Copied, v)
		}
	}
	return in
}

// takesRole reports whether the new replica is the primary when the old one has left.
func takesRole(t symlinktree.Reader, r symlinktree.Resource, from, to string) bool {
	primary := schema.Primary.Of(r).Get(t)
	return primary == from || primary == to
}

func replicaValues(t symlinktree.Reader, r symlinktree.Resource, host string) []setting.Value {
	return slices.DeleteFunc(setting.ResourceValues(t, r), func(v setting.Value) bool { return v.At.Host != host || v.IsDefault() })
}

// copyTo returns the link of a replica for another host. Its value is empty if nothing remains of it.
func copyTo(v setting.Value, host string) change.Op {
	v.At.Host = host
	if v.Row == setting.PreferredSources.Row { // no node is its own source
		v.Stored = strings.Join(slices.DeleteFunc(input.Words(v.Stored), func(h string) bool { return h == host }), ",")
	}
	return change.Set(v.At.Row.Path(v.At.Names), v.Stored)
}

// planUnmovedSettings undoes PlanMovedSettings.
func planUnmovedSettings(t symlinktree.Reader, r symlinktree.Resource, from, to string) (batch []change.Op) {
	for _, v := range replicaValues(t, r, from) {
		op := copyTo(v, to)
		if own, exists := t.Get(op.Path); exists && own == op.Value && v.Row.Fates.Move.Copies() {
			batch = append(batch, change.Delete(op.Path))
		}
	}
	return batch
}

// unreplaced returns the host of a missing copy whose settings no counted replica has inherited; "" if there is none.
func unreplaced(p schema.Placement, census pool.Census, timeout time.Duration) string {
	counted := pool.Hosts(census.Counted(timeout))
	for _, host := range pool.Hosts(census.List) {
		inherits := func(x schema.PlacedReplica) bool { return x.Inherits == host && slices.Contains(counted, x.Host) }
		if !slices.Contains(counted, host) && !slices.ContainsFunc(p.Replicas, inherits) {
			return host
		}
	}
	return ""
}

// PlanClonedSettings gives a clone the settings of the resource, and those of its replica on this node.
func PlanClonedSettings(c *status.Context, clone symlinktree.Resource) (in InheritedSettings) {
	t := c.InForce().Tree
	for _, v := range setting.ResourceValues(t, c.Resource()) {
		at := v.At.Names
		at.Res = clone
		path, fate := v.At.Row.Path(at), v.Row.Fates.Clone
		switch own, _ := t.Get(path); {
		case fate != setting.Named && !fate.Copies(), at.Host != "" && at.Host != c.Node, v.IsDefault(), own == v.Stored:
		case v.At.Row == schema.VolumeBlockSize.Row && schema.Layout.Of(clone).Get(t).SizeOf(at.Key) == 0: // the clone lacks the volume
		case fate != setting.Copied, v.Broken:
			in.Left = append(in.Left, v)
		default:
			in.Batch, in.Copied = append(in.Batch, change.Set(path, v.Stored)), append(in.Copied, v)
		}
	}
	return in
}

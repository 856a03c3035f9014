package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/membership"
	"mars/cluster/model/pool"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// ProvisionWithDefaults creates a resource in pools. It applies the defaults of the cluster to the zero values of q, and to the
// settings. Pool and Spread can be off, and ReplaceAfter negative, to refuse a default.
func ProvisionWithDefaults(ctx context.Context, s *control.Session, q pool.Request, defaults desired.Settings) error {
	spec, exists := desired.Initial().With(defaults), schema.Placed.Of(s.Res).Exists(s.Tree)
	if exists { // a repetition succeeds, although the defaults have changed
		spec = desired.Initial().With(desired.SpecOf(s.Tree, s.Res).Settings(defaults.Keys()...))
	}
	or := func(given string, k *desired.Key, standard string) string {
		if given == desired.Off && defaults.Has(k) {
			return ""
		}
		return cmp.Or(given, standard)
	}
	q.Copies, q.Block = cmp.Or(q.Copies, len(q.Nodes), spec.Copies.Copies, desired.Initial().Copies.Copies), cmp.Or(q.Block, spec.BlockSize)
	q.Pool, q.Spread = or(q.Pool, desired.Pool, spec.Copies.Pool), or(q.Spread, desired.Spread, spec.Copies.Spread)
	q.ReplaceAfter = max(0, cmp.Or(q.ReplaceAfter, spec.Copies.ReplaceAfter))
	if !exists && spec.TakesDefaultMinCopies() && q.Copies >= copiesForModes(spec) {
		if err := rules.CheckSpareCopy(spec.SyncMode, q.Copies, "the default "+desired.MinCopiesSyntax); err != nil {
			return err
		}
	}
	if len(defaults.Without(isOfDisks)) > 0 && (!exists || rules.IsUnconfigured(s.Tree, s.Res)) {
		s = s.For(string(s.Res))
		s.NoWait, q.Unconfigured = false, s.Command
	}
	if err := provision(ctx, s, q); err != nil || q.Unconfigured == "" {
		return err
	}
	return giveDefaults(ctx, s, q.Copies, nil)
}

// CreateWithDefaults creates a resource from a disk, and gives it the defaults of the cluster.
func CreateWithDefaults(ctx context.Context, s *control.Session, disk rules.Disk) error {
	begun, _ := membership.Beginning(s.Tree, s.Res, s.Host)
	interrupted := begun.Command == schema.CreateCommand && !s.Force // with force the resource can be an old one
	due := !schema.Size.Of(s.Res).Exists(s.Tree) || interrupted || rules.IsUnconfigured(s.Tree, s.Res)
	if err := createResource(ctx, s, disk); err != nil || !due || len(desired.Defaults(s.Tree).Without(isOfDisks)) == 0 {
		return err
	}
	if err := s.Quietly().Apply([]change.Op{change.Set(schema.Unconfigured.Of(s.Res).To(s.Command))}); err != nil {
		return err
	}
	return giveDefaults(ctx, s, 1, nil)
}

// GiveDefaults sets the defaults that concern no disk, except for some keys.
func GiveDefaults(ctx context.Context, s *control.Session, except []string) error {
	return giveDefaults(ctx, s, len(symlinktree.Members(s.Tree, s.Res)), except)
}

func isOfDisks(k *desired.Key) bool { return k == desired.BlockSize || k.Link == desired.Copies.Link }

// copiesForModes returns how many copies the sync mode and the automatic failover need.
func copiesForModes(s desired.Spec) int {
	copies := s.SyncMode.Members + 1
	if s.Failover.Enabled() {
		return max(copies, 2, s.Failover.MinCopies)
	}
	return copies
}

func giveDefaults(ctx context.Context, s *control.Session, members int, except []string) error {
	defaults := desired.Defaults(s.Tree).Without(func(k *desired.Key) bool { return isOfDisks(k) || slices.Contains(except, k.Name) })
	want := desired.Initial().With(defaults)
	describe := func(keys []*desired.Key) string {
		return strings.Join(lists.Map(keys, func(k *desired.Key) string { return k.Name + " " + want.Text(k) }), ", ")
	}
	if members < copiesForModes(want) {
		needsCopies := func(k *desired.Key) bool { return k == desired.SyncMode || k == desired.AutoFailover }
		s.Warn("%s has too few copies for these defaults, so give it these keys later in the file of marsadm apply: %s",
			s.Res, describe(lists.Filter(defaults.Keys(), needsCopies)))
		defaults = defaults.Without(needsCopies)
	}
	if len(defaults) > 0 && s.DryRun {
		s.Summarize("give %s the defaults: %s", s.Res, describe(defaults.Keys()))
		return nil
	}
	w := newWorker(s)
	if err := w.configure(ctx, defaults); err != nil {
		s.Warn("%s exists, but lacks some defaults; a repetition sets them", s.Res)
		return w.failure(err)
	}
	if len(defaults) > 0 {
		s.Done("%s has the defaults: %s", s.Res, describe(defaults.Keys()))
	}
	return w.markConfigured()
}

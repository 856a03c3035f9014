package ops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"mars/cluster/command/change"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/pool"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// grow enlarges volumes, and then adds the missing ones. It also completes a step that has left its request behind.
func (w worker) grow(ctx context.Context, g rules.Goal) error {
	wanted := g.Sizes
	add := func(name string) error {
		return AddPoolVolume(ctx, w.Session, NewVolume{Name: name, Size: wanted[name], Format: g.Formats(name)})
	}
	sizes := desired.SizesOf(w.Tree, w.Res)
	names := slices.Sorted(maps.Keys(wanted))
	order := schema.DiskOrder.Of(w.Res).Get(w.Tree)
	ordered := func(name string) bool { return order.Volume == name && order.Size == wanted[name] }
	if order.Start > 0 && ordered(order.Volume) {
		if err := add(order.Volume); err != nil {
			return err
		}
		sizes[order.Volume] = order.Size
	}
	for _, name := range names {
		interrupted := order.Start == 0 && ordered(name)
		if sizes[name] > 0 && (sizes[name] < wanted[name] || interrupted) {
			onPrimary := w.On(schema.Primary.Of(w.Res).Get(w.Tree))
			if err := ResizePooled(ctx, onPrimary, name, wanted[name], false); err != nil {
				return err
			}
		}
	}
	for _, name := range names {
		if sizes[name] != 0 {
			continue
		}
		if err := add(name); err != nil {
			return err
		}
	}
	return nil
}

// configure sets the keys that differ. It goes on after a failure, so that a resource is not left without its archive.
func (w worker) configure(ctx context.Context, settings desired.Settings) error {
	now := desired.SpecOf(w.Tree, w.Res)
	want := rules.Wanted(now, settings)
	differing := now.Differing(want)
	var errs []error
	for _, k := range order(now, want) {
		// With force an unchanged policy also shortens what this member has.
		forced := w.shorten && (k == desired.Retention || k == desired.Archive) && settings.Has(k)
		// A member of version 0.7 follows sync-durable only if it is stored.
		unstored := k == desired.SyncDurable && settings.Has(k) && want.SyncMode.Members > 0 && !schema.SyncDurable.Of(w.Res).Exists(w.Tree)
		if forced || unstored || slices.ContainsFunc(differing, func(d *desired.Key) bool { return d.Link == k.Link }) {
			if ctx.Err() != nil && refusal.Join(errs) != nil {
				break
			}
			errs = append(errs, w.set(ctx, k, want))
		}
	}
	errs = append(errs, w.configureService(settings)) // last, so that the application begins with its sync mode
	return refusal.Join(errs)
}

// order returns the keys for the links outside of the service. The keys that wait for new copies are last.
func order(now, want desired.Spec) []*desired.Key {
	policies, modes := []*desired.Key{desired.Retention, desired.Archive}, []*desired.Key{desired.SyncMode, desired.AutoFailover}
	if want.Archive.Target == "" {
		slices.Reverse(policies)
	}
	// The other modes need max-loss first, and synchronous mode needs no min-copies once automatic failover is off.
	if now.Failover.Enabled() && (!want.Synchronous() || !want.Failover.Enabled()) {
		slices.Reverse(modes)
	}
	if now.Failover.Enabled() && now.Synchronous() && want.Failover.Enabled() && !want.Synchronous() {
		modes = append(modes, desired.AutoFailover) // min-copies ends only after synchronous mode
	}
	first := []*desired.Key{
		desired.Copies, desired.AutoResync, desired.Follow, desired.Activation, desired.Checksums, desired.VerifyInterval, desired.CheckLimits,
		desired.RPO, desired.RTO,
	}
	return slices.Concat(first, policies, modes, []*desired.Key{desired.SyncDurable, desired.Rehearse})
}

// set calls the operation of a key.
func (w worker) set(ctx context.Context, k *desired.Key, want desired.Spec) error {
	s := w.Quietly()
	modeNeedsCopies := k == desired.SyncMode && want.SyncMode.Members > 0
	awaitsOtherCopies := want.Failover.MinCopies > 1 || want.TakesDefaultMinCopies()
	failoverNeedsCopies := k == desired.AutoFailover && (len(want.Failover.To) > 0 || awaitsOtherCopies)
	if modeNeedsCopies || failoverNeedsCopies {
		if err := w.awaitCopies(ctx); err != nil {
			return err
		}
	}
	switch k {
	case desired.Copies:
		return SetCopies(ctx, s, func(policy *schema.CopyPolicy) { *policy = want.Copies })
	case desired.SyncMode:
		minCopies := 0
		if want.Synchronous() && schema.AutoFailover.Of(w.Res).Get(w.Tree).Enabled() {
			minCopies = want.Failover.MinCopies
		}
		return SetSyncMode(s, want.SyncMode, minCopies)
	case desired.SyncDurable:
		return SetSyncDurable(s, want.SyncDurable)
	case desired.AutoFailover:
		if now := desired.SpecOf(w.Tree, w.Res); now.Synchronous() && !want.Synchronous() && want.Failover.Enabled() {
			want.Failover.MinCopies = now.Failover.MinCopies
		}
		return replaceHolder(ctx, s, want.Failover, w.silent)
	case desired.AutoResync:
		return SetAutoResync(s, want.AutoResync)
	case desired.Follow:
		return SetFollow(s, want.Follow)
	case desired.Checksums:
		return SetChecksums(s, want.Checksums)
	case desired.VerifyInterval:
		return SetVerifyInterval(s, time.Duration(want.VerifyInterval)*time.Second)
	case desired.Rehearse:
		return SetDrills(s, want.Drills)
	case desired.Retention:
		s.Force = w.shorten
		return SetWantedRetention(ctx, s, want.Retention)
	case desired.Archive:
		s.Force = w.shorten
		return SetWantedArchive(ctx, s, want.Archive)
	case desired.Activation:
		return s.Apply([]change.Op{change.Set(schema.Activation.Of(w.Res).To(want.Activation))})
	case desired.RPO:
		return s.Apply([]change.Op{change.Set(schema.RPO.Of(w.Res).To(want.RPO))})
	case desired.RTO:
		return s.Apply([]change.Op{change.Set(schema.RTO.Of(w.Res).To(want.RTO))})
	case desired.CheckLimits:
		if want.CheckLimits.Stored == "" {
			return s.Apply(rules.DeleteAll(s.Tree, schema.CheckLimits.Of(w.Res).Path))
		}
		return s.Apply([]change.Op{change.Set(schema.CheckLimits.Of(w.Res).To(want.CheckLimits.Stored))})
	}
	return fmt.Errorf("no operation sets %s", k.Name)
}

// awaitCopies waits for the initial sync of new copies. Otherwise each FLUSH could wait for it.
func (w worker) awaitCopies(ctx context.Context) error {
	dirs := rules.ResourceDirs(w.Tree, w.Res)
	for _, host := range append(w.placedHosts(), symlinktree.Members(w.Tree, w.Res)...) {
		dirs = append(dirs, rules.MemberDirs(w.Res, host)...)
	}
	err := w.Await(ctx, w.Where(), "the new copies are complete", dirs, func(*symlinktree.Snapshot) (bool, string) {
		arriving := pool.Hosts(rules.CensusOf(w.Status()).In(pool.Arriving))
		return len(arriving) == 0, "the copy goes on to " + rules.Words(arriving)
	})
	return withHint(err, "marsd goes on: repeat the command later")
}

// markConfigured completes the creation of a resource.
func (w worker) markConfigured() error {
	return w.Quietly().Apply(rules.DeleteAll(w.Tree, schema.Unconfigured.Of(w.Res).Path))
}

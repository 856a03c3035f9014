package ops

import (
	"cmp"
	"context"
	"runtime/debug"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/desired"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// parallelRestores is how many resources RestoreAll writes at a time. Each one has its own buffers for objects.
const parallelRestores = 4

// noRoomHint is the advice for a resource whose copies find no pools.
const noRoomHint = "repeat the command on another node, or with more nodes; marsadm restore --as takes other --copies"

// RestoreAll restores the resources of a backup target that the cluster lacks or has never written, with their
// settings. A cluster without defaults or voters also gets these. With src.Resource it restores that one, even if it
// was deleted.
func RestoreAll(ctx context.Context, s *control.Session, src RestoreSource, startServices bool) ([]ApplyOutcome, error) {
	w, err := begin(ctx, s)
	if err != nil {
		return nil, err
	}
	w.startServices = startServices
	all, err := archiveContents(ctx, s, src)
	if err != nil {
		return nil, err
	}
	var drills []ApplyOutcome
	if !src.Drill {
		if drills, err = w.endDrills(all); err != nil {
			return nil, err
		}
	}
	due, left := w.choose(all, src.Resource != "")
	outcomes := slices.Concat(w.restoreDue(ctx, src, all, due), drills, left)
	w.end(ctx, errorOf(outcomes))
	return outcomes, errorOf(outcomes)
}

// restoreDue restores the settings of the cluster, and the chosen directories of all.
func (w worker) restoreDue(ctx context.Context, src RestoreSource, all, due []StoredResource) (outcomes []ApplyOutcome) {
	defer debug.SetGCPercent(debug.SetGCPercent(50)) // each restore does that, and they end in any order
	roles := countRoles(w.Tree)
	endRecord := w.recordRestore(ctx, src, all, due)
	defer func() { endRecord(outcomes) }()
	if o := w.restoreCluster(ctx, all); o.Err != nil || len(o.Differences) > 0 {
		outcomes = []ApplyOutcome{o}
	}
	return append(outcomes, inParallel(due, parallelRestores, func(c StoredResource) ApplyOutcome {
		one := w.on(symlinktree.Resource(c.Resource))
		return ApplyOutcome{c.Resource, []rules.Difference{{Key: "content", To: c.Dir}}, one.failure(one.restore(ctx, src, c, roles))}
	})...)
}

// restoreCluster takes defaults and voters from the resource with the newest recovery point.
func (w worker) restoreCluster(ctx context.Context, all []StoredResource) (o ApplyOutcome) {
	var stored desired.Stored
	for _, c := range slices.SortedFunc(slices.Values(family(all).avoiding(isDrill)), byNewest) {
		if d, err := desired.ParseDocument(c.Settings); err == nil && !c.Deleted && !c.Off && !w.isOwn(c) {
			stored = d
		}
	}
	var plan rules.DesiredPlan
	if len(stored.Defaults) > 0 && schema.NewResources.Read(w.Tree).Stamp == 0 {
		plan.SetDefaults(nil, stored.Defaults.Over(nil))
	}
	if len(stored.Voters) > 0 && !schema.Voters.Exists(w.Tree) {
		var nodes []string
		if nodes, o.Err = rules.ChooseVoters(w.Tree, len(stored.Voters), stored.Voters, w.silent); o.Err == nil {
			plan.SetVoters(nil, nodes)
		}
	}
	err := w.setCluster(ctx, plan)
	if err == nil && len(plan.Cluster) > 0 {
		w.tell("change", "the cluster", plan.Cluster)
	}
	return ApplyOutcome{"", plan.Cluster, w.Named(cmp.Or(o.Err, err))}
}

// restore makes one resource, as far as an earlier command has not.
func (w worker) restore(ctx context.Context, src RestoreSource, c StoredResource, roles *roleCount) error {
	if c.Err != nil {
		return c.Err
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := symlinktree.ValidName(c.Resource); err != nil {
		return err
	}
	want, err := w.storedSpec(c)
	if err != nil {
		return err
	}
	src.Resource = c.Dir
	var replaced placeholder
	if w.exists() && !w.isRestoring() {
		if replaced, err = w.removePlaceholder(ctx, src, want); err != nil || w.DryRun {
			return err
		}
		src.Confirmed = true // a refusal would now come after the deletion
	}
	want = replaced.over(want)
	dataErr := w.restoreData(ctx, src, want, rules.HostsOf(replaced.replicas), roles)
	if !refusal.IsFinished(dataErr) {
		if replaced.spec != nil {
			w.Warn("a repetition gives %s the settings and sizes of the archive, so apply your file again after it", w.Res)
		}
		return dataErr
	}
	if want.Archive.Target == "" {
		w.Warn("%s has no archive in its desired state, so its archive does not continue: marsadm set-archive-wish %[1]s NAME SPAN", w.Res)
	}
	if w.DryRun {
		return nil
	}
	w.regrow(ctx, replaced)
	if to := lists.Filter(want.Failover.To, func(host string) bool { return slices.Contains(w.placedHosts(), host) }); len(to) < len(want.Failover.To) {
		w.Warn("%s has other members than %s now, so it may fail over to any of them", w.Res, rules.Words(want.Failover.To))
		want.Failover.To = nil
	}
	if !want.Synchronous() {
		want.Failover.MinCopies = 0 // it has not counted
	}
	if want.TakesDefaultMinCopies() && len(w.placedHosts()) <= want.SyncMode.Members+1 {
		want.Failover.MinCopies = want.SyncMode.Members + 1 // the value that it had, although there is no spare copy now
	}
	if err := w.configureRestored(ctx, want); err != nil {
		w.Warn("%s has its data, but lacks some settings; a repetition sets them", w.Res)
		return refusal.Join([]error{err, dataErr})
	}
	return refusal.Join([]error{w.markConfigured(), dataErr})
}

// storedSpec returns the settings that a directory has for its resource.
func (w worker) storedSpec(c StoredResource) (want desired.Spec, err error) {
	var stored desired.Stored
	if c.Settings == nil {
		w.Warn("the backup target has no settings of %s, so it gets the defaults", w.Res)
		stored.Settings = desired.Defaults(w.Tree)
	} else if stored, err = desired.ParseDocument(c.Settings); err != nil {
		return want, refusal.New("marsadm restore --as needs no settings", "read its settings: %v", err)
	}
	want = desired.Initial().With(stored.Settings)
	want.Copies.Copies = cmp.Or(want.Copies.Copies, stored.Members, 1)
	return want, nil
}

// restoreData places the resource, preferably on some hosts, and writes its content unless that is complete.
func (w worker) restoreData(ctx context.Context, src RestoreSource, want desired.Spec, hosts []string, roles *roleCount) error {
	if _, incomplete := schema.CloneOf(w.Tree, w.Res); !incomplete && w.exists() && w.isRestoring() {
		w.tell("continue", "the restore of "+string(w.Res), nil)
		primary := schema.DesignatedOrLast(w.Tree, w.Res)
		return lossError(w.Res, member.BadBlocksOf(w.Tree, w.Res, primary).Bytes)
	}
	if err := finishDeletion(w.Session); err != nil {
		return err
	}
	q := rules.RequestFor(want, 0)
	q.Nodes = []string{w.Node}
	q.Preferred = slices.Concat(want.Failover.To, hosts, roles.nextHosts())
	q.Unconfigured = rules.Restoring
	w.told.Store(true)
	err := RestoreAs(ctx, w.command, src, q)
	if refusal.CodeOf(err) == refusal.NoSpace {
		return refusal.NoSpace.New(noRoomHint, "%v", err)
	}
	if refusal.IsFinished(err) {
		w.spreadRole(ctx, roles)
	}
	return err
}

package desiredops

import (
	"cmp"
	"context"
	"maps"
	"runtime/debug"
	"slices"

	"mars/cluster/internal/command/control"
	"mars/cluster/internal/command/ops/archiveops"
	"mars/cluster/internal/command/ops/poolops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/desiredrules"
	"mars/cluster/internal/model/desired"
	"mars/cluster/internal/model/refusal"
	"mars/cluster/internal/storage/archive"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// parallelRestores is how many resources RestoreAll writes at a time. Each one has its own buffers for objects.
const parallelRestores = 4

// RestoreAll restores the resources of a target that the cluster lacks, with their settings. A cluster without defaults or
// voters also gets these. With src.Resource it restores that one, even if it was deleted.
func RestoreAll(ctx context.Context, s *control.Session, src archiveops.Source, startServices bool) (outcomes []Outcome, err error) {
	w, err := begin(ctx, s)
	if err != nil {
		return nil, err
	}
	w.startServices = startServices
	all, err := archiveops.Contents(ctx, s, src)
	if err != nil {
		return nil, err
	}
	defer debug.SetGCPercent(debug.SetGCPercent(50)) // each restore does that, and they end in any order
	due, roles := w.choose(all, src.Resource != ""), countRoles(w.Tree)
	if o := w.restoreCluster(ctx, all); o.Err != nil || len(o.Differences) > 0 {
		outcomes = []Outcome{o}
	}
	outcomes = append(outcomes, inParallel(due, parallelRestores, func(c archiveops.Stored) Outcome {
		one := w.on(symlinktree.Resource(c.Resource))
		return Outcome{c.Resource, []desiredrules.Difference{{Key: "content", To: c.Dir}}, one.failure(one.restore(ctx, src, c, roles))}
	})...)
	w.end(ctx, errorOf(outcomes))
	return outcomes, errorOf(outcomes)
}

func byNewest(a, b archiveops.Stored) int { return a.Newest.Compare(b.Newest) }

// isOwn reports whether this cluster writes a directory.
func (w worker) isOwn(c archiveops.Stored) bool {
	return c.Dir == archive.ResourceDir(c.Resource, schema.UUID.Get(w.Tree))
}

// isRestoring reports whether a resource has an unfinished restore.
func (w worker) isRestoring(name string) bool {
	return schema.Unconfigured.Of(symlinktree.Resource(name)).Is(w.Tree, desiredrules.Restoring)
}

// choose returns one directory for each resource that has to be restored, and names the other resources.
func (w worker) choose(all []archiveops.Stored, named bool) (due []archiveops.Stored) {
	byName := map[string][]archiveops.Stored{}
	for _, c := range all {
		isOtherDir := func(x archiveops.Stored) bool { return x.Resource == c.Resource && x.Dir != c.Dir }
		// During a restore, the directory of this cluster has only a part of the settings.
		if !w.isRestoring(c.Resource) || !w.isOwn(c) || !slices.ContainsFunc(all, isOtherDir) {
			byName[c.Resource] = append(byName[c.Resource], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		c := latest(byName[name])
		switch exists := rules.Exists(w.Tree, name); {
		case exists && !w.isRestoring(name):
			w.command.Inform("%s exists, and stays as it is", name)
		case !exists && !named && c.Err == nil && (c.Deleted || c.Off):
			w.Warn("%s is left out, because it was deleted or its archive was ended; --resource %s restores it", name, c.Dir)
			for _, older := range byName[name] {
				if older.Dir != c.Dir {
					w.Warn("an earlier cluster had another %s; --resource %s restores that one", name, older.Dir)
				}
			}
		default:
			due = append(due, c)
		}
	}
	return due
}

// latest returns the directory of the last cluster that has had a resource. If two have written at the same time, one can
// be a rehearsal.
func latest(dirs []archiveops.Stored) archiveops.Stored {
	last := slices.MaxFunc(dirs, byNewest)
	for _, other := range dirs {
		if other.Dir != last.Dir && (other.Err != nil || other.Newest.After(last.Oldest)) {
			last.Err = cmp.Or(last.Err, refusal.New("choose one with --resource; marsadm archive list shows their moments",
				"two clusters have written it, and %s is no clear successor of %s", last.Dir, other.Dir))
		}
	}
	return last
}

// restoreCluster takes defaults and voters from the resource with the newest moment.
func (w worker) restoreCluster(ctx context.Context, all []archiveops.Stored) (o Outcome) {
	var stored desired.Stored
	for _, c := range slices.SortedFunc(slices.Values(all), byNewest) {
		if d, err := desired.ParseDocument(c.Settings); err == nil && !c.Deleted && !c.Off && !w.isOwn(c) {
			stored = d
		}
	}
	var plan desiredrules.Plan
	if len(stored.Defaults) > 0 && schema.NewResources.Read(w.Tree).Stamp == 0 {
		plan.SetDefaults(nil, stored.Defaults.Over(nil))
	}
	if len(stored.Voters) > 0 && !schema.Voters.Exists(w.Tree) {
		var nodes []string
		if nodes, o.Err = desiredrules.ChooseVoters(w.Tree, len(stored.Voters), stored.Voters, w.silent); o.Err == nil {
			plan.SetVoters(nil, nodes)
		}
	}
	err := w.setCluster(ctx, plan)
	if err == nil && len(plan.Cluster) > 0 {
		w.tell("change", "the cluster", plan.Cluster)
	}
	return Outcome{"", plan.Cluster, w.Named(cmp.Or(o.Err, err))}
}

// restore makes one resource, as far as an earlier command has not.
func (w worker) restore(ctx context.Context, src archiveops.Source, c archiveops.Stored, roles *roleCount) (err error) {
	if c.Err != nil {
		return c.Err
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := symlinktree.ValidName(c.Resource); err != nil {
		return err
	}
	var stored desired.Stored
	if c.Settings == nil {
		w.Warn("the target has no settings of %s, so it gets the defaults", w.Res)
		stored.Settings = desired.Defaults(w.Tree)
	} else if stored, err = desired.ParseDocument(c.Settings); err != nil {
		return refusal.New("marsadm restore --as needs no settings", "read its settings: %v", err)
	}
	want := desired.Initial().With(stored.Settings)
	want.Copies.Copies = cmp.Or(want.Copies.Copies, stored.Members, 1)
	if _, incomplete := schema.CloneOf(w.Tree, w.Res); incomplete || !rules.Exists(w.Tree, c.Resource) {
		q := desiredrules.RequestFor(want, 0)
		q.Nodes, q.Preferred = []string{w.Node}, slices.Concat(want.Failover.To, roles.nextHosts())
		q.Unconfigured, src.Resource = desiredrules.Restoring, c.Dir
		w.told.Store(true)
		if err := poolops.RestoreAs(ctx, w.command, src, q); refusal.CodeOf(err) == refusal.NoSpace {
			return refusal.NoSpace.New("repeat the command on another node, or with more nodes; marsadm restore --as takes other --copies", "%v", err)
		} else if err != nil {
			return err
		}
		w.spreadRole(ctx, roles)
	} else {
		w.tell("continue", "the restore of "+c.Resource, nil)
	}
	if want.Archive.Target == "" {
		w.Warn("%s has no wish for an archive, so its archive does not continue: marsadm set-archive-wish %[1]s NAME SPAN", w.Res)
	}
	if w.DryRun {
		return nil
	}
	if to := lists.Filter(want.Failover.To, func(host string) bool { return slices.Contains(w.placedHosts(), host) }); len(to) < len(want.Failover.To) {
		w.Warn("%s has other members than %s now, so each one may take over", w.Res, rules.Words(want.Failover.To))
		want.Failover.To = nil
	}
	if !want.Synchronous() {
		want.Failover.MinCopies = 0 // it has not counted
	}
	if err := w.configureRestored(ctx, want); err != nil {
		w.Warn("%s has its data, but lacks some settings; a repetition sets them", w.Res)
		return err
	}
	return w.markConfigured()
}

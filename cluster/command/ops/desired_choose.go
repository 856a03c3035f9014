package ops

import (
	"maps"
	"slices"

	"mars/cluster/command/control"
	"mars/cluster/command/rules"
	"mars/cluster/model/diskstate"
	"mars/cluster/model/membership"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/symlinktree"
)

// choose returns one directory for each resource that restore --all has to make or to fill. left has an error for each
// resource whose data stays in the target unrestored. named is set if the user has chosen the resource.
func (w worker) choose(all []StoredResource, named bool) (due []StoredResource, left []ApplyOutcome) {
	families := map[string]family{}
	for _, c := range all {
		families[c.Resource] = append(families[c.Resource], c)
	}
	for _, name := range slices.Sorted(maps.Keys(families)) {
		one := w.on(symlinktree.Resource(name))
		chosen, err := one.chooseIn(families[name], named)
		if err != nil {
			left = append(left, ApplyOutcome{Resource: name, Err: one.failure(err)})
		} else if chosen != nil {
			due = append(due, *chosen)
		}
	}
	return due, left
}

// chooseIn returns nil if the resource is not restored, and then an error if that leaves data behind.
func (w worker) chooseIn(f family, named bool) (*StoredResource, error) {
	if w.isRestoring() {
		if begun, recorded := f.find(w.originDir()); recorded {
			return &begun, nil
		}
		return new(f.avoiding(w.isOwn).heir().StoredResource), nil // the directory of this cluster has only a part of the settings
	}
	if w.exists() {
		sources, err := w.sourcesToFill(f)
		if len(sources) == 0 {
			return nil, err
		}
		f = sources
	}
	chosen := f.heir()
	allEnded := len(f.without(hasEnded)) == 0 // then no choice between branches is needed
	switch {
	case !named && (allEnded || hasEnded(chosen.StoredResource)):
		return nil, w.leaveOut(f, chosen)
	case chosen.Err == nil:
		chosen.Err = w.confirmHeir(f, chosen)
	case !w.exists() && slices.ContainsFunc(f, w.isOwn):
		w.Warn("%s is the archive of the %s that this cluster has deleted", w.ownDir(chosen.Resource), w.Res)
	}
	if chosen.Err == nil && w.exists() {
		chosen.Err = w.confirmEndOfSettings()
	}
	return &chosen.StoredResource, nil
}

// leaveOut reports a resource whose archive has ended. That is in order only if the resource was deleted, and no other
// resource of that name has data in the target.
func (w worker) leaveOut(f family, chosen heir) error {
	remedy := "--resource " + chosen.Dir + " restores it"
	if !chosen.Deleted {
		return w.command.ReportIncomplete(remedy, "%s is left out, because its archive was stopped", w.Res)
	}
	w.Warn("%s is left out, because it was deleted; %s", w.Res, remedy)
	var errs []error
	for _, c := range f {
		continued := slices.Contains(chosen.ancestors, c.Dir)
		switch {
		case c.Dir == chosen.Dir:
		case continued, c.Deleted, isDrill(c), lacksData(c):
			w.Warn("an earlier cluster had another %s; --resource %s restores that one", w.Res, c.Dir)
		default:
			errs = append(errs, w.command.ReportIncomplete("--resource "+c.Dir+" restores it",
				"an earlier cluster had another %s, which was not deleted: %s", w.Res, c.Dir))
		}
	}
	return refusal.Join(errs)
}

// confirmHeir tells which directories are skipped, and needs consent where the choice is not proven.
func (w worker) confirmHeir(f family, chosen heir) error {
	for _, c := range f {
		if isDrill(c) && c.Dir != chosen.Dir {
			w.Warn("%s is skipped, because it is a restore test; --resource %[1]s restores it", c.Dir)
		}
	}
	hazard := control.Hazard{Question: "Restore " + chosen.Dir + "?", Remedy: "--resource chooses a directory"}
	switch {
	case isDrill(chosen.StoredResource):
		hazard.Effects = control.Effect("%s is a restore test, and can have test data", chosen.Dir)
		hazard.Remedy = ""
	case chosen.forked:
		hazard.Effects = control.Effect("%s is later than %s, but does not continue that data, and can lack some of it",
			chosen.Dir, rules.Words(chosen.earlier))
	case len(chosen.earlier) > 0:
		hazard.Effects = control.Effect("%s is later than %s, but can be a restore test or another resource",
			chosen.Dir, rules.Words(chosen.earlier))
	case len(chosen.ancestors) > 0:
		w.Warn("%s is taken, because it continues %s; if it was only a restore test, restore with --resource %[2]s", chosen.Dir, chosen.ancestors[0])
	}
	return w.command.RequireConsent(hazard)
}

// sourcesToFill returns the directories from which an existing resource can get its data. If there are none, it tells
// why the resource stays, and returns an error if that leaves data behind.
func (w worker) sourcesToFill(f family) (family, error) {
	foreign := f.without(lacksData).without(f.hasOnlyTestData).without(w.stemsFromResource)
	if _, descends := f.find(w.originDir()); descends || len(foreign) == 0 {
		w.command.Inform("%s exists, and stays as it is", w.Res)
		return nil, w.reportPredecessor(f)
	}
	if err := checkUnwritten(w.Session, w.silent); err != nil {
		return nil, w.reportUnfilled(foreign, err)
	}
	return foreign, nil
}

// reportUnfilled names the two ways to get the data of some directories, which the existing resource cannot take.
func (w worker) reportUnfilled(foreign family, cause error) error {
	chosen := foreign.heir()
	dir := chosen.Dir
	if chosen.Err != nil && len(foreign) > 1 {
		dir = "DIRECTORY" // a person has to choose
	}
	w.told.Store(true)
	err := w.command.ReportIncomplete("",
		"%s exists, and stays as it is, but is not known to descend from %s. It is not filled, because %v. "+
			"The options --resource %s --as NAME, instead of --all, restore the archive beside it",
		w.Res, rules.Words(foreign.dirs()), cause, dir)
	w.Warn("to discard the present data of %s, and get the archive under that name, run on its primary: "+
		"marsadm secondary %[1]s; marsadm delete-resource %[1]s --force; then repeat the restore with --all --resource %s", w.Res, dir)
	return err
}

// reportPredecessor names the data of a deleted resource, which the archive of its empty successor hides.
func (w worker) reportPredecessor(f family) error {
	if !slices.ContainsFunc(f.without(lacksData), w.isOwn) || diskstate.UnwrittenDoubt(w.Tree, w.Res) != "" {
		return nil
	}
	w.told.Store(true)
	return w.command.ReportIncomplete("", "%s is empty, and the backup target has data of a deleted resource of that name. "+
		"To fill it with that, add --resource %[1]s, and --stored-before with a time before its creation", w.Res)
}

// stemsFromResource reports whether the existing resource has written a directory, or is the origin of its data.
func (w worker) stemsFromResource(c StoredResource) bool {
	if w.isOwn(c) {
		return c.ID == 0 || c.ID == schema.ResourceID.Of(w.Res).Get(w.Tree)
	}
	return c.Origin != nil && c.Origin.Dir == w.ownDir(c.Resource)
}

func (w worker) ownDir(name string) string { return archive.ResourceDir(name, schema.UUID.Get(w.Tree)) }

// isOwn reports whether this cluster writes a directory.
func (w worker) isOwn(c StoredResource) bool { return c.Dir == w.ownDir(c.Resource) }

// originDir returns the directory from which the resource descends; "" if none is recorded.
func (w worker) originDir() string {
	if origin := schema.OriginOf(w.Tree, w.Res); origin != nil {
		return origin.Dir
	}
	return ""
}

// exists reports whether the cluster has the resource, and has not decided to delete it.
func (w worker) exists() bool {
	return rules.Exists(w.Tree, string(w.Res)) && membership.Deletion(w.Tree, w.Res).State != membership.Decided
}

// isRestoring reports whether the resource has an unfinished restore --all.
func (w worker) isRestoring() bool {
	return schema.Unconfigured.Of(w.Res).Is(w.Tree, rules.Restoring)
}

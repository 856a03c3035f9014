package desiredops

import (
	"maps"
	"slices"

	"mars/cluster/internal/command/ops/archiveops"
	"mars/cluster/internal/command/ops/poolops"
	"mars/cluster/internal/command/rules"
	"mars/cluster/internal/command/rules/desiredrules"
	"mars/cluster/internal/model/membership"
	"mars/cluster/internal/model/unwritten"
	"mars/cluster/internal/storage/archive"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// choose returns one directory for each resource that restore --all has to make or to fill, and names the other
// resources. named is set if the user has chosen the resource.
func (w worker) choose(all []archiveops.Stored, named bool) (due []archiveops.Stored) {
	families := map[string]family{}
	for _, c := range all {
		families[c.Resource] = append(families[c.Resource], c)
	}
	for _, name := range slices.Sorted(maps.Keys(families)) {
		if c, isDue := w.on(symlinktree.Resource(name)).chooseIn(families[name], named); isDue {
			due = append(due, c)
		}
	}
	return due
}

func (w worker) chooseIn(f family, named bool) (c archiveops.Stored, due bool) {
	if w.isRestoring() {
		if begun, recorded := f.find(w.originDir()); recorded {
			return begun, true
		}
		return f.avoiding(w.isOwn).heir().Stored, true // the directory of this cluster has only a part of the settings
	}
	if w.exists() {
		f = w.sourcesToFill(f)
		if len(f) == 0 {
			return c, false
		}
	}
	chosen := f.heir()
	allEnded := len(f.without(hasEnded)) == 0 // then no choice between branches is needed
	switch {
	case !named && (allEnded || hasEnded(chosen.Stored)):
		w.Warn("%s is left out, because it was deleted or its archive was stopped; --resource %s restores it", w.Res, chosen.Dir)
		for _, dir := range f.dirs() {
			if dir != chosen.Dir {
				w.Warn("an earlier cluster had another %s; --resource %s restores that one", w.Res, dir)
			}
		}
		return c, false
	case chosen.Err == nil:
		chosen.Err = w.confirmHeir(f, chosen)
	case !w.exists() && slices.ContainsFunc(f, w.isOwn):
		w.Warn("%s is the archive of the %s that this cluster has deleted", w.ownDir(chosen.Resource), w.Res)
	}
	if chosen.Err == nil && w.exists() {
		chosen.Err = w.confirmEndOfSettings()
	}
	return chosen.Stored, true
}

// confirmHeir tells which directories are skipped, and asks a person where the choice is not proven.
func (w worker) confirmHeir(f family, chosen heir) error {
	for _, c := range f {
		if isDrill(c) && c.Dir != chosen.Dir {
			w.Warn("%s is skipped, because it is a restore test; --resource %[1]s restores it", c.Dir)
		}
	}
	question := "Restore " + chosen.Dir + "?"
	switch {
	case isDrill(chosen.Stored):
		return w.command.Caution(question, "%s is a restore test, and can have test data", chosen.Dir)
	case chosen.forked:
		return w.command.Caution(question, "%s is later than %s, but does not continue that data, and can lack some of it; --resource chooses a directory",
			chosen.Dir, rules.Words(chosen.earlier))
	case len(chosen.earlier) > 0:
		return w.command.Caution(question, "%s is later than %s, but can be a restore test or another resource; --resource chooses a directory",
			chosen.Dir, rules.Words(chosen.earlier))
	case len(chosen.ancestors) > 0:
		w.Warn("%s is taken, because it continues %s; if it was only a restore test, restore with --resource %[2]s", chosen.Dir, chosen.ancestors[0])
	}
	return nil
}

// sourcesToFill returns the directories from which an existing resource can get its data. If there are none, it tells
// why the resource stays.
func (w worker) sourcesToFill(f family) family {
	foreign := f.without(lacksData).without(f.hasOnlyTestData).without(w.stemsFromResource)
	if _, descends := f.find(w.originDir()); descends || len(foreign) == 0 {
		w.command.Inform("%s exists, and stays as it is", w.Res)
		w.warnOfPredecessor(f)
		return nil
	}
	if err := poolops.CheckUnwritten(w.Session, w.silent); err != nil {
		w.warnUnfilled(foreign, err)
		return nil
	}
	return foreign
}

// warnUnfilled names the two ways to get the data of some directories, which the existing resource cannot take.
func (w worker) warnUnfilled(foreign family, cause error) {
	chosen := foreign.heir()
	dir := chosen.Dir
	if chosen.Err != nil && len(foreign) > 1 {
		dir = "DIRECTORY" // a person has to choose
	}
	w.told.Store(true)
	w.Warn("%s exists, and stays as it is, but is not known to descend from %s. It is not filled, because %v. "+
		"The options --resource %s --as NAME, instead of --all, restore the archive beside it",
		w.Res, rules.Words(foreign.dirs()), cause, dir)
	w.Warn("to discard the present data of %s, and get the archive under that name, run on its primary: "+
		"marsadm secondary %[1]s; marsadm delete-resource %[1]s --force; then repeat the restore with --all --resource %s", w.Res, dir)
}

// warnOfPredecessor names the data of a deleted resource, which the archive of its empty successor hides.
func (w worker) warnOfPredecessor(f family) {
	if slices.ContainsFunc(f.without(lacksData), w.isOwn) && unwritten.Doubt(w.Tree, w.Res) == "" {
		w.told.Store(true)
		w.Warn("%s is empty, and the backup target has data of a deleted resource of that name. "+
			"To fill it with that, add --resource %[1]s, and --stored-before with a time before its creation", w.Res)
	}
}

// stemsFromResource reports whether the existing resource has written a directory, or is the origin of its data.
func (w worker) stemsFromResource(c archiveops.Stored) bool {
	if w.isOwn(c) {
		return c.ID == 0 || c.ID == schema.ResourceID.Of(w.Res).Get(w.Tree)
	}
	return c.Origin != nil && c.Origin.Dir == w.ownDir(c.Resource)
}

func (w worker) ownDir(name string) string { return archive.ResourceDir(name, schema.UUID.Get(w.Tree)) }

// isOwn reports whether this cluster writes a directory.
func (w worker) isOwn(c archiveops.Stored) bool { return c.Dir == w.ownDir(c.Resource) }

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
	return schema.Unconfigured.Of(w.Res).Is(w.Tree, desiredrules.Restoring)
}

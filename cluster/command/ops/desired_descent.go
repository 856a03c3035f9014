package ops

import (
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/rules"
	"mars/cluster/model/refusal"
	"mars/internal/sys/lists"
)

// family is the set of directories in a backup target that have the name of one resource. Each cluster writes its own.
type family []StoredResource

// heir is the directory of a family that has the present data. Its Err tells if a person has to choose.
type heir struct {
	StoredResource
	ancestors []string // the directories that it continues
	earlier   []string // the others, which have ended before it began
	forked    bool     // the origins prove that it does not continue all of these
}

func byNewest(a, b StoredResource) int { return a.Newest.Compare(b.Newest) }

func isDrill(c StoredResource) bool { return c.Origin != nil && c.Origin.Rehearsal }

// hasEnded reports whether the resource of a directory was deleted, or its archive was stopped.
func hasEnded(c StoredResource) bool { return c.Err == nil && (c.Deleted || c.Off) }

func lacksData(c StoredResource) bool { return c.Err == nil && (c.Empty || c.Newest.IsZero()) }

// canHavePointInTimeAfter reports whether a directory is not known to end by some time. That needs no key.
func canHavePointInTimeAfter(c StoredResource, t time.Time) bool {
	if c.OtherKey {
		return c.LastListed.After(t)
	}
	return c.Err != nil || c.Newest.After(t)
}

func (f family) dirs() []string {
	return lists.Map(f, func(c StoredResource) string { return c.Dir })
}

func (f family) find(dir string) (StoredResource, bool) {
	if i := slices.Index(f.dirs(), dir); i >= 0 {
		return f[i], true
	}
	return StoredResource{}, false
}

func (f family) without(match func(StoredResource) bool) family {
	return slices.DeleteFunc(slices.Clone(f), match)
}

// avoiding drops the matching directories, unless none would be left.
func (f family) avoiding(match func(StoredResource) bool) family {
	if rest := f.without(match); len(rest) > 0 {
		return rest
	}
	return f
}

// hasOnlyTestData reports whether a directory is the restore test of a resource that was never written.
func (f family) hasOnlyTestData(c StoredResource) bool {
	if !isDrill(c) {
		return false
	}
	original, _ := f.find(c.Origin.Dir)
	return original.Empty && !original.Newest.IsZero()
}

// lineOf returns the lineage of a directory: itself, and then those that it continues. It does not continue a parent
// that has received a recovery point since the restore, because these are two branches.
func (f family) lineOf(c StoredResource) family {
	line := family{c}
	for c.Origin != nil && !slices.Contains(line.dirs(), c.Origin.Dir) {
		parent, found := f.find(c.Origin.Dir)
		if !found || canHavePointInTimeAfter(parent, c.Origin.Last.Time()) {
			break
		}
		line = append(line, parent)
		c = parent
	}
	return line
}

// haveForked reports whether the origins prove that some directories are different branches: two lineages share a
// directory, or one has a recorded beginning. A restore from a cluster's own directory has replaced that record.
func (f family) haveForked(branches family) bool {
	seen := map[string]bool{}
	for _, c := range branches {
		line := f.lineOf(c)
		first := line[len(line)-1]
		recorded := first.Origin != nil && first.Origin.Dir != first.Dir
		if recorded || seen[first.Dir] {
			return true
		}
		seen[first.Dir] = true
	}
	return false
}

// heir chooses by descent. It skips restore tests, and directories without data.
func (f family) heir() heir {
	candidates := f.avoiding(f.hasOnlyTestData).avoiding(lacksData).avoiding(isDrill)
	var continued []string
	for _, c := range candidates {
		continued = append(continued, f.lineOf(c)[1:].dirs()...)
	}
	branches := candidates.avoiding(func(c StoredResource) bool { return slices.Contains(continued, c.Dir) })
	chosen := heir{StoredResource: slices.MaxFunc(branches, byNewest)}
	chosen.ancestors = f.lineOf(chosen.StoredResource)[1:].dirs()
	others := branches.without(func(c StoredResource) bool { return c.Dir == chosen.Dir })
	overlaps := func(c StoredResource) bool { return c.Err != nil || c.Newest.After(chosen.Oldest) }
	switch {
	case len(others) == 0 || chosen.Err != nil:
	case slices.ContainsFunc(others, overlaps):
		chosen.Err = refuseChoice(chosen.StoredResource, others)
	default: // the clusters have followed each other, so consent suffices to take the later one
		chosen.earlier = others.dirs()
		chosen.forked = f.haveForked(branches)
	}
	return chosen
}

// refuseChoice returns the error that leaves the choice to a person. newest is the latest branch that the key can read.
func refuseChoice(newest StoredResource, others family) error {
	reason := fmt.Sprintf("two clusters have written it, and %s is no clear successor of %s", newest.Dir, rules.Words(others.dirs()))
	hint := "choose one with --resource; marsadm archive list shows their recovery points"
	for _, c := range others {
		switch {
		case !c.OtherKey:
		case canHavePointInTimeAfter(c, newest.Newest):
			reason += fmt.Sprintf("; the key does not fit %s, which has later recovery points", c.Dir)
			hint = "for the later data, give --key with the restore.key of that cluster; for the older data, add --resource " + newest.Dir
		default:
			reason += fmt.Sprintf("; the key does not fit %s, which ends earlier", c.Dir)
		}
	}
	return refusal.New(hint, "%s", reason)
}

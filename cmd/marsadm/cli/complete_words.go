package cli

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/internal/sys/systemd"
	"mars/symlinktree"
)

// completion returns the words that can stand at the cursor. nil offers nothing.
type completion func(*completer) ([]string, cobra.ShellCompDirective)

const noFiles = cobra.ShellCompDirectiveNoFileComp

// run returns those words that begin with the typed text.
func (f completion) run(c *completer) ([]string, cobra.ShellCompDirective) {
	if f == nil {
		return nil, noFiles
	}
	words, directive := f(c)
	return matching(words, c.begun), directive
}

// byPlace has one completion for each word after RES. The last one also applies to further words.
func byPlace(places ...completion) completion {
	return func(c *completer) ([]string, cobra.ShellCompDirective) {
		return places[min(c.place, len(places)-1)].run(c)
	}
}

func offer(words ...string) completion { return offerFrom(func() []string { return words }) }

func offerFrom(words func() []string) completion {
	return func(*completer) ([]string, cobra.ShellCompDirective) { return words(), noFiles }
}

func offerForms(forms []form) completion {
	return offer(lists.Map(forms, func(f form) string { return f.word })...)
}

func orNone(f completion) completion {
	return func(c *completer) ([]string, cobra.ShellCompDirective) {
		words, directive := f(c)
		return append(words, symlinktree.NoHost), directive
	}
}

func files(*completer) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

func directories(*completer) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveFilterDirs
}

func hostNames(c *completer) ([]string, cobra.ShellCompDirective) { return c.hosts(), noFiles }

func resourceNames(v *verb) completion {
	return func(c *completer) ([]string, cobra.ShellCompDirective) { return c.resources(v), noFiles }
}

func snapshotNames(c *completer) ([]string, cobra.ShellCompDirective) {
	return c.snapshots(c.args[0], c.args[1:]), noFiles
}

func volumeNames(c *completer) ([]string, cobra.ShellCompDirective) {
	return c.volumes(c.args[0], "", ""), noFiles
}

// volumeDisksOr offers the start of a word NAME=DISK, if one fits.
func volumeDisksOr(other completion) completion {
	return func(c *completer) ([]string, cobra.ShellCompDirective) {
		if named := matching(c.volumes(c.args[0], "", "="), c.begun); len(named) > 0 {
			return named, cobra.ShellCompDirectiveNoSpace
		}
		return other.run(c)
	}
}

func pointsInTime(c *completer) (words []string, _ cobra.ShellCompDirective) {
	if len(c.args) > 0 {
		words = c.namedPointsInTime(c.args[0])
	}
	return append(words, "15m", "1h", "10:42"), noFiles
}

// namedPointsInTime returns the names of the restore points and snapshots of a resource.
func (c *completer) namedPointsInTime(res string) (names []string) {
	s, ok := c.tree()
	if !ok || symlinktree.ValidName(res) != nil {
		return nil
	}
	for at := range schema.Mark.Row.In(s.Tree.List(symlinktree.Resource(res).Dir())) {
		names = append(names, at.Key)
	}
	for _, snap := range s.For(res).Status().Snapshots(status.Members(s.Tree, res)...) {
		names = append(names, snap.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// templateUnits returns the names that set-systemd-unit accepts first.
func templateUnits(c *completer) ([]string, cobra.ShellCompDirective) {
	dirs := lists.Map(searchPath(c.env), func(d string) string { return filepath.Join(d, "systemd-templates") })
	list, err := systemd.LoadTemplates(dirs)
	out := []string{"DEFAULT"}
	if err == nil {
		for _, t := range list {
			if !strings.ContainsAny(t.Name, "@^") {
				out = append(out, t.Name)
			}
		}
	}
	return out, noFiles
}

package events

import (
	"path/filepath"

	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// editEvent returns the event for a link that was changed by hand. The path and the value count as arguments.
func editEvent(e symlinktree.Entry) eventlog.Event {
	event := eventlog.Event{Kind: eventlog.Change, Text: "a link was set by hand", Arguments: []string{e.Path, e.Value}}
	if e.IsDeleted() {
		event.Text, event.Arguments = "a link was removed by hand", []string{e.Path}
	}
	if r := schema.Find(e.Path).Res; r != "" {
		event.Resources = []string{string(r)}
	}
	return event
}

// editedBetween returns the links that were set by hand between two Lamport times.
func editedBetween(fsys vfs.FS, tree *symlinktree.Tree, from, to symlinktree.Stamp) (edited []symlinktree.Entry) {
	for _, e := range replicatedLinks(tree.Snapshot()) {
		if e.Stamp > from && e.Stamp <= to && !e.IsDeleted() && vfs.HasKernelTime(fsys, filepath.Join(tree.Root(), e.Path)) {
			edited = append(edited, e)
		}
	}
	return edited
}

func replicatedLinks(s *symlinktree.Snapshot) (links []symlinktree.Entry) {
	for _, dir := range s.AllDirs() {
		links = append(links, s.Dir(dir)...)
	}
	return links
}

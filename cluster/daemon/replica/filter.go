package replica

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"mars/cluster/model/message"
	"mars/internal/sys/logkey"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
)

// Filter replaces broken links, for example after a typing error of an administrator, by their last valid value. A link
// that never had one counts as missing. Only directories that have changed are checked.
type Filter struct {
	Log *slog.Logger

	mu   sync.Mutex
	last *symlinktree.Snapshot
	bad  map[string]string            // path -> what is wrong with the link
	good map[string]symlinktree.Entry // path -> last valid value of a broken link

	fs     vfs.FS // nil without KeepIn
	root   string
	file   string
	stored map[string]lastValid // the content of file, by path
}

// noLink is what is wrong with a link that has vanished from the tree.
const noLink = "it is no longer a symlink with a valid text"

// maxBrokenListed is the number of links that a message lists.
const maxBrokenListed = 4

// Clean returns s without broken links in dirs. Later calls must name the same directories; new ones may be added.
// They must not pass an older snapshot.
func (v *Filter) Clean(s *symlinktree.Snapshot, dirs []string) *symlinktree.Snapshot {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.bad == nil {
		v.bad, v.good = make(map[string]string), make(map[string]symlinktree.Entry)
		v.load(s)
	}
	for _, dir := range dirs {
		if v.last == nil {
			v.compare(nil, s.Dir(dir))
			continue
		}
		now, before := s.Changed(v.last, dir)
		v.compare(before, now)
	}
	v.last = s
	v.store(s)
	if len(v.bad) == 0 {
		return s
	}
	var hide []string
	for p := range v.bad {
		if _, ok := v.good[p]; !ok {
			hide = append(hide, p)
		}
	}
	return s.With(slices.Collect(maps.Values(v.good)), hide)
}

// compare checks the entries of a directory that have changed. before has their former values.
func (v *Filter) compare(before, now []symlinktree.Entry) {
	was := make(map[string]symlinktree.Entry, len(before))
	for _, e := range before {
		was[e.Path] = e
	}
	for _, e := range now {
		if old, known := was[e.Path]; !known || old != e {
			v.update(old, known, e)
		}
		delete(was, e.Path)
	}
	for path, e := range was {
		if !e.IsDeleted() {
			v.markBroken(path, noLink, e, true)
		}
	}
}

func (v *Filter) update(before symlinktree.Entry, known bool, now symlinktree.Entry) {
	if err := symlinktree.CheckValue(now.Path, now.Value); err != nil {
		v.markBroken(now.Path, fmt.Sprintf("%q: %v", now.Value, err), before, known)
		return
	}
	if _, ok := v.bad[now.Path]; ok {
		v.Log.Info("link can be read again", logkey.Path, now.Path, logkey.Value, now.Value)
		delete(v.bad, now.Path)
		delete(v.good, now.Path)
	}
}

func (v *Filter) markBroken(path, why string, before symlinktree.Entry, known bool) {
	if _, was := v.bad[path]; !was && known && !before.IsDeleted() {
		v.good[path] = before
	}
	v.bad[path] = why
	inForce := "nothing"
	if g, ok := v.good[path]; ok {
		inForce = g.Value
	}
	v.Log.Warn("ignoring a broken link", logkey.Path, path, logkey.Err, why, "in-force", inForce)
}

// Message describes the broken links; zero if there are none.
func (v *Filter) Message() message.Message {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.bad) == 0 {
		return message.Message{}
	}
	reason := message.Reason{Code: message.BrokenLinks}
	for _, p := range slices.Sorted(maps.Keys(v.good)) {
		reason = reason.With(p, v.good[p].Value)
	}
	for _, p := range slices.Sorted(maps.Keys(v.bad)) {
		if _, ok := v.good[p]; !ok {
			reason = reason.With(p, "")
		}
	}
	var parts []string
	for _, p := range slices.Sorted(maps.Keys(v.bad)) {
		if len(parts) == maxBrokenListed {
			parts = append(parts, fmt.Sprintf("and %d more", len(v.bad)-maxBrokenListed))
			break
		}
		inForce := "it counts as missing"
		if g, ok := v.good[p]; ok {
			inForce = fmt.Sprintf("%q stays in force", g.Value)
		}
		parts = append(parts, fmt.Sprintf("%s: %.200s; %s", p, v.bad[p], inForce))
	}
	return message.Message{Text: "broken links are ignored, set them again: " + strings.Join(parts, "; "), Reason: reason}
}

// Lost returns the last valid values of the broken links.
func (v *Filter) Lost() []symlinktree.Entry {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Values(v.good))
}

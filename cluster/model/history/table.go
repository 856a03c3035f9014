package history

import (
	"cmp"
	"iter"
	"slices"
	"sort"
	"strings"

	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// links holds version links or lineage links, sorted by number and host, in groups that are not empty. Successive snapshots share the
// groups in which no link has changed, so the cost of a read does not grow with the number of logs.
type links [][]link

// link is a version link, published by host. In the table of lineage links, host is the writer of the log.
type link struct {
	host string
	symlinktree.Version
	prev    symlinktree.Version // result of Version.Predecessor
	hasPrev bool                // prev is valid
	lineage *lineage.Link
}

func newLink(host string, v symlinktree.Version) link {
	prev, ok := v.Predecessor()
	return link{host: host, Version: v, prev: prev, hasPrev: ok}
}

// replayLink is a replay link, published by host.
type replayLink struct {
	host string
	symlinktree.Replay
}

// part holds the parsed links of one part of a directory.
type part struct {
	links    []link
	lineages []link
	runs     []run
	replays  []replayLink
}

// readLinks reads the version links, lineage links and replay links in dir. A link that cannot be parsed counts as
// missing.
func readLinks(t symlinktree.Reader, dir string) (versions, lineages links, runs []run, replays []replayLink) {
	parts := []part{}
	if s, ok := t.(*symlinktree.Snapshot); ok {
		parts = symlinktree.Parsed(s, dir, parseLinks)
	} else {
		parts = append(parts, parseLinks(t.List(dir)))
	}
	for _, p := range parts {
		replays = append(replays, p.replays...)
		runs = append(runs, p.runs...)
		if len(p.links) > 0 {
			versions = append(versions, p.links)
		}
		if len(p.lineages) > 0 {
			lineages = append(lineages, p.lineages)
		}
	}
	if !slices.IsSortedFunc(versions, func(a, b []link) int { return compare(a[len(a)-1], b[0]) }) {
		// numbers with more than 9 digits do not sort by name
		versions = links{slices.SortedFunc(slices.Values(slices.Concat(versions...)), compare)}
	}
	return versions, lineages, runs, replays
}

func parseLinks(list []symlinktree.Entry) (p part) {
	for _, e := range list {
		if at, ok := schema.Version.Row.Match(e.Path); ok {
			if v := schema.Version.Of(at.Res, at.Seq, at.Host).Parse(e.Value); v.State == schema.Present {
				p.links = append(p.links, newLink(at.Host, v.V))
			}
		} else if at, ok := schema.Lineage.Row.Match(e.Path); ok {
			if v := schema.Lineage.Of(at.Res, at.Seq, at.Host).Parse(e.Value); v.State == schema.Present {
				l := v.V
				l.Stamp = e.Stamp.Time()
				p.lineages = append(p.lineages,
					link{host: at.Host, Version: symlinktree.Version{Seq: at.Seq, Origin: at.Host}, lineage: &l})
				if lineage.IsCompacted(l) {
					p.runs = append(p.runs, run{first: l.Prev.Log, length: l.Prev.Offset})
				}
			}
		} else if at, ok := schema.Replay.Row.Match(e.Path); ok {
			if v := schema.Replay.Of(at.Res, at.Host).Parse(e.Value); v.State == schema.Present {
				p.replays = append(p.replays, replayLink{at.Host, v.V})
			}
		}
	}
	slices.SortFunc(p.links, compare)
	slices.SortFunc(p.lineages, compare)
	return p
}

func compare(a, b link) int {
	return cmp.Or(cmp.Compare(a.Seq, b.Seq), strings.Compare(a.host, b.host))
}

// firstPart returns the index of the first group that has a link with number seq or higher.
func (l links) firstPart(seq int) int {
	return sort.Search(len(l), func(i int) bool { return l[i][len(l[i])-1].Seq >= seq })
}

// firstLink returns the index of that link in its group.
func firstLink(p []link, seq int) int {
	return sort.Search(len(p), func(i int) bool { return p[i].Seq >= seq })
}

// from iterates over the links with number seq or higher, ascending.
func (l links) from(seq int) iter.Seq2[string, symlinktree.Version] {
	return func(yield func(string, symlinktree.Version) bool) {
		for _, p := range l[l.firstPart(seq):] {
			for _, v := range p[firstLink(p, seq):] {
				if !yield(v.host, v.Version) {
					return
				}
			}
		}
	}
}

// numbered iterates over the links with a number.
func (l links) numbered(seq int) iter.Seq2[string, symlinktree.Version] {
	return func(yield func(string, symlinktree.Version) bool) {
		for _, v := range l.row(seq) {
			if !yield(v.host, v.Version) {
				return
			}
		}
	}
}

// row returns the links with a number.
func (l links) row(seq int) (row []link) {
	for _, p := range l[l.firstPart(seq):] {
		from := firstLink(p, seq)
		to := from
		for to < len(p) && p[to].Seq == seq {
			to++
		}
		if row == nil {
			row = p[from:to:to]
		} else {
			row = append(row, p[from:to]...)
		}
		if to < len(p) {
			break
		}
	}
	return row
}

// descending iterates over all links, highest number first.
func (l links) descending() iter.Seq2[string, symlinktree.Version] {
	return func(yield func(string, symlinktree.Version) bool) {
		for _, p := range slices.Backward(l) {
			for _, v := range slices.Backward(p) {
				if !yield(v.host, v.Version) {
					return
				}
			}
		}
	}
}

// find returns the link of host with a number; nil if there is none.
func (l links) find(seq int, host string) *link {
	row := l.row(seq)
	for i := range row {
		if row[i].host == host {
			return &row[i]
		}
	}
	return nil
}

func (l links) get(seq int, host string) (v symlinktree.Version, ok bool) {
	if found := l.find(seq, host); found != nil {
		return found.Version, true
	}
	return v, false
}

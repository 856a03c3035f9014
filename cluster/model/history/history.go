package history

import (
	"maps"
	"slices"
	"strings"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// History holds the lineage links, version links and replay links of one resource. It never changes after Read, but it caches results:
// use it from one goroutine at a time.
type History struct {
	noSources []string      // backup nodes from which no member copies
	tree      schema.Reader // nil: it was not read from a tree
	r         symlinktree.Resource
	links     links // with the names of uniqueName
	rawLinks  links // as published
	lineages  links
	runs      []run
	positions map[string]symlinktree.Replay // by host

	ancestries map[string]ancestry // cache, by host

	otherLog    map[string]logfile.Name // by host: the log of which its copy differs from that of the writer
	members     []string                // hosts with a disk, sorted
	isPrimary   map[string]bool         // members that are actual primary
	primary     string                  // the designated one; empty if it is not a member
	lastPrimary string                  // the previous one, set only while no member is designated
}

func newHistory(r symlinktree.Resource, versions links) *History {
	return &History{
		r: r, links: versions, rawLinks: versions,
		positions: make(map[string]symlinktree.Replay), otherLog: make(map[string]logfile.Name),
		ancestries: make(map[string]ancestry), isPrimary: make(map[string]bool),
	}
}

// Read parses the links of a resource. A link that cannot be parsed counts as missing.
func Read(t symlinktree.Reader, r symlinktree.Resource) *History {
	versions, lineages, runs, replays := readLinks(t, schema.ResourceDir.Of(r).Path)
	h := newHistory(r, versions)
	h.tree, h.lineages = t, lineages
	h.runs = runs
	h.members = symlinktree.Members(t, r)
	for _, m := range h.members {
		if log, ok := schema.OtherLog.Of(r, m).Lookup(t); ok {
			h.otherLog[m] = log
		}
		h.isPrimary[m] = schema.IsPrimary.Of(r, m).Get(t)
		if !trust.MaySupply(t, r, m) {
			h.noSources = append(h.noSources, m)
		}
	}
	for _, at := range replays {
		at.Origin = h.uniqueName(at.host, at.Replay.Log()).Host
		h.positions[at.host] = at.Replay
	}
	if len(h.otherLog) > 0 {
		h.links = make(links, len(versions))
		for i, part := range versions {
			for _, l := range part {
				h.links[i] = append(h.links[i], h.renameLogs(l))
			}
		}
	}
	member := func(link *schema.Link[string]) string {
		if p := link.Get(t); slices.Contains(h.members, p) {
			return p
		}
		return ""
	}
	h.primary = member(schema.Primary.Of(r))
	if h.primary == "" {
		h.lastPrimary = member(schema.LastPrimary.Of(r))
	}
	return h
}

// uniqueName adds a suffix to the name of a log if the copy of host is a different log than that of its writer.
func (h *History) uniqueName(host string, log logfile.Name) logfile.Name {
	if h.otherLog[host] == log && !log.IsZero() {
		log.Host += aliasSuffix(host)
	}
	return log
}

// aliasMarker separates the writer in the name of a log from what makes the name unique.
const aliasMarker = "_of_"

func aliasSuffix(host string) string { return aliasMarker + host }

// renameLogs applies uniqueName to the logs that a version link names.
func (h *History) renameLogs(l link) link {
	l.Origin = h.uniqueName(l.host, nameOf(l.Version)).Host
	if l.hasPrev {
		log := nameOf(l.prev)
		l.Prev = strings.Replace(l.Prev, log.String(), h.uniqueName(l.host, log).String(), 1)
	}
	return newLink(l.host, l.Version)
}

// nameOf returns the log that a version link describes.
func nameOf(v symlinktree.Version) logfile.Name { return logfile.Name{Seq: v.Seq, Host: v.Origin} }

// Hosts lists the hosts with a readable replay link, sorted.
func (h *History) Hosts() []string {
	return slices.Sorted(maps.Keys(h.positions))
}

// Stands returns the end of what host has replayed, or written as primary. Logs that it has fetched but not replayed do
// not count.
func (h *History) Stands(host string) (logfile.Position, bool) {
	p, ok := h.tip(host)
	return logfile.Position{Log: p.log, Offset: p.end}, ok
}

// tip returns the last section of the history of host.
func (h *History) tip(host string) (section, bool) {
	at, ok := h.positions[host]
	if !ok {
		return section{}, false
	}
	s := section{log: at.Log(), end: at.End()}
	// A primary's own logs are its history before its disk has their writes.
	for next, ok := h.nextOwnLog(host, s); ok; next, ok = h.nextOwnLog(host, s) {
		s = next
	}
	v, ok := h.links.get(s.log.Seq, host)
	if s.log.Host == host && ok && nameOf(v) == s.log {
		s.end = max(s.end, v.Pos)
	}
	if ok && nameOf(v) == s.log && v.Pos == s.end {
		s.digest = v.Digest
	}
	return s, true
}

// nextOwnLog returns the log that host itself started after s.
func (h *History) nextOwnLog(host string, s section) (next section, ok bool) {
	for by, v := range h.links.from(s.log.Seq + 1) {
		if by != host || v.Origin != host {
			continue
		}
		if prev, known := v.Predecessor(); known && nameOf(prev) == s.log && prev.Pos >= s.end {
			return section{log: nameOf(v), end: v.Pos}, true
		}
	}
	return next, false
}

// section is the part of a history that is in one log.
type section struct {
	log      logfile.Name
	end      int64  // offset at which the history leaves the log, or the present end
	digest   string // of the version link for end; empty if unknown
	atLeast  bool   // end is a lower bound: the newest link may not have arrived
	lastSeq  int    // number of the last log if the section stands for a run; else 0
	afterGap bool   // there is a gap between the previous log and this one
}

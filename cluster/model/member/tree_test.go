package member_test

import (
	"fmt"
	"slices"
	"time"

	"mars/cluster/command/rules/rulestest"
	"mars/cluster/model/buildtag"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/service"
	"mars/cluster/status"
	"mars/internal/format/lineage"
	"mars/internal/format/schema"
	"mars/internal/storage/extent"
	"mars/internal/testkit/memtree"
	"mars/logfile"
	"mars/symlinktree"
)

// This file builds the trees of the tests: the primary a, whose last log has logLength bytes, and three secondaries.

const res symlinktree.Resource = "r"

const (
	logLength = 900
	lastLog   = 3 // emergency mode has skipped log 2
	volumes   = "volumes=:4096+wal:4096"
	buildTag  = "marsd-userspace[v1]"
	heartbeat = "1000.000000000"
)

var secondaries = []string{"b", "c", "d"}

// cluster is a tree that a test changes in place.
type cluster struct{ memtree.Tree }

// newCluster returns four members without a defect. The resource has two volumes and a service.
func newCluster() cluster {
	c := cluster{memtree.Tree{}}
	c.put("size", volumes, "primary", "a", "userspace/last-primary", "a", "actual-a/is-primary", "1")
	c.set(schema.ServiceUnits.Of(res).To("db.service"))
	beforeGap := lineage.LogPoint{Position: logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}, Offset: 100}}
	c.set(schema.Lineage.Of(res, lastLog, "a").To(lineage.Link{Record: lineage.Record{ID: 1, Gap: true, Prev: beforeGap}}))
	for _, host := range []string{"a", "b", "c", "d"} {
		c.Tree["ips/ip-"+host] = "10.0.0.1"
		c.Tree["actual-"+host+"/time"] = heartbeat
		c.set(schema.Buildtag.Of(host).To(buildTag))
		c.set(schema.Capability.Of(host).To(schema.Capable{Level: int(buildtag.Level08), Tag: buildTag}))
		c.put("data-"+host, "/disk", "syncstatus-"+host, "8192", "todo-"+host+"/volume-disk-wal", "4096,copy,/wal")
		c.put("actual-"+host+"/replica-size", volumes, "actual-"+host+"/is-attached", "1")
		for _, name := range []string{"attach", "connect", "sync", "allow-replay"} {
			c.put("todo-"+host+"/"+name, "1")
		}
		c.report(host, func(*schema.ServiceReport) {})
		c.put(rulestest.Holding(host, 1, "a", 100, "")...)
		c.replays(host, logLength)
	}
	return c
}

func (c cluster) set(path, value string) { c.Tree[path] = value }

// put sets links of the resource, given as pairs of a path and a value. An empty value removes a link.
func (c cluster) put(pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		path := res.Dir() + "/" + pair[0]
		c.set(path, pair[1])
		if pair[1] == "" {
			delete(c.Tree, path)
		}
	}
}

// replays puts a member at an offset of the last log.
func (c cluster) replays(host string, offset int64) {
	c.put(rulestest.StandsAt(host, lastLog, "a", offset, "")...)
}

// silence makes the last heartbeat of a node ten minutes old.
func (c cluster) silence(host string) { c.Tree["actual-"+host+"/time"] = "400.000000000" }

func (c cluster) say(from message.Source, key string, m message.Message) {
	text, reason := message.Published{Message: m, Real: 999e9, Lamport: 999e9}.Values()
	c.set(from.Link(key), text)
	if reason != "" {
		c.set(from.ReasonLink(key), reason)
	}
}

func (c cluster) report(host string, edit func(*schema.ServiceReport)) {
	link := schema.Service.Of(res, host)
	report := link.Get(c)
	report.Wish = service.Wanted(c, res).Digest()
	report.State = schema.ServiceStopped
	edit(&report)
	c.set(link.To(report))
}

func (c cluster) scrubFinds(host string, kind schema.DefectKind, unreadable int64) {
	defect := schema.Defect{Kind: kind, Found: 1, Bytes: 512, Unreadable: unreadable, Count: 1, Spans: []extent.Range{{Off: 1024, Len: 512}}}
	c.set(schema.Verified.Of(res, host).To(schema.VerifyVerdict{Order: 1, Outcome: schema.CopyDifferent, Defect: defect}))
}

// listedTree remembers the directories of a tree that no longer changes. Listing them takes most of the time otherwise.
type listedTree struct {
	memtree.Tree
	dirs map[string][]symlinktree.Entry
}

func (c cluster) listed() listedTree { return listedTree{c.Tree, map[string][]symlinktree.Entry{}} }

func (t listedTree) List(dir string) []symlinktree.Entry {
	if _, known := t.dirs[dir]; !known {
		t.dirs[dir] = t.Tree.List(dir)
	}
	return t.dirs[dir]
}

// seenFrom returns the context of a command on a node.
func (c cluster) seenFrom(node string) *status.Context {
	daemon := &status.Daemon{Locked: true, TreeFault: message.OfNode(node).Get(c, message.KeyTree).Message}
	return &status.Context{Tree: c.listed(), Node: node, Host: node, Res: string(res), Now: 1001e9, Real: time.Unix(1001, 0),
		Window: time.Minute, Daemon: daemon,
		Written: func(string, logfile.Position) (time.Time, bool) { return time.Unix(1000, 0), true }}
}

// members returns the members as a node without a replica sees them.
func (c cluster) members() *member.Resource {
	return member.In(c.listed(), res).SeenBy(c.seenFrom("e"))
}

// cause gives a secondary a defect by the links that marsd or marsadm writes for it.
type cause struct {
	write func(c cluster, host string)
	also  []member.Defect // that these links imply
}

// link returns the cause that consists of one link of the resource. Its path has a verb for the host.
func link(path, value string, also ...member.Defect) cause {
	return cause{func(c cluster, host string) { c.put(fmt.Sprintf(path, host), value) }, also}
}

func says(key string, m message.Message, also ...member.Defect) cause {
	return cause{func(c cluster, host string) { c.say(message.Of(res, host), key, m) }, also}
}

// causes has an entry for each defect but Stopping, which no link shows.
var causes = map[member.Defect]cause{
	member.Unreachable: {write: cluster.silence},
	member.BackupNode: {write: func(c cluster, host string) {
		c.set(schema.Backup.Of(host).To([]string{string(res)}))
		named := schema.PreferredSources.Of(res, "a")
		c.set(named.To(append(named.Get(c), host)))
	}},
	member.Untrusted: {func(c cluster, host string) {
		c.set(schema.Backup.Of(host).To([]string{string(res)}))
	}, []member.Defect{member.BackupNode}},
	member.Unconfirmed: link("actual-%s/unconfirmed", "1"),
	member.OtherDisk:   link("actual-%s/disk-differs", "3,8,log-000000003-a,900"),
	member.TreeFault: {write: func(c cluster, host string) {
		c.say(message.OfNode(host), message.KeyTree, message.Message{Text: "/mars is full"})
	}},
	member.OtherVolumes: says(message.KeyVolumes, message.Message{Text: "the volumes do not fit"}),
	member.Inconsistent: link("syncstatus-%s", "0"),
	member.NoPosition:   link("replay-%s", ""),
	member.LogRefused:   says(message.KeyRefused, message.Message{Text: "the log does not continue the disk"}),
	member.Diverged: {write: func(c cluster, host string) {
		fork := rulestest.Holding(host, lastLog, "a", 200, "")
		c.put(fork...)
		c.put(rulestest.StandsAt(host, lastLog+1, host, 50, fork[1])...)
	}},
	member.LacksVolumes: link("syncstatus-%s", "4096"),
	member.MissesUnlogged: {write: func(c cluster, host string) {
		c.put(rulestest.Holding(host, lastLog, "a", 0, "")[0], "")
		c.put(rulestest.StandsAt(host, 1, "a", 100, "")...)
	}},
	member.Protected:     link("actual-%s/protected", "1"),
	member.LogDamaged:    link("actual-%s/log-damage", "log-000000003-a,100,50"),
	member.ReplayStopped: link("actual-%s/replay-code", "-74"),
	member.DiskDown: says(message.KeyDiskState,
		message.Message{Text: "the disk hangs", Reason: message.DiskDown.With(message.Kind, "hanging")}, member.DiskFails),
	member.DiskFails: link("actual-%s/disk-error", "-5"),
	member.CannotOpen: {func(c cluster, host string) {
		c.put("actual-"+host+"/is-attached", "0")
		c.say(message.Of(res, host), "err-attach", message.Message{Text: "no such file"})
	}, []member.Defect{member.Closed}},
	member.WrongContent: {func(c cluster, host string) {
		c.scrubFinds(host, schema.DefectOdd, 0)
	}, []member.Defect{member.Unreadable}},
	member.Outdated: {write: func(c cluster, host string) {
		at := schema.Replay.Of(res, host).Get(c)
		c.set(schema.Overdue.Of(res, host).To(schema.OverdueCopy{GivenUp: true, Log: at.Seq, Outdated: true}))
	}},
	member.Detached: link("todo-%s/attach", "0"),
	member.ServiceUnfit: {write: func(c cluster, host string) {
		c.report(host, func(r *schema.ServiceReport) { r.Unfit = "there is no unit db.service" })
	}},
	member.ServiceFault: {write: func(c cluster, host string) {
		c.report(host, func(r *schema.ServiceReport) { r.Fault = "the interface eth1 of the virtual IP has no carrier" })
	}},
	member.ServiceFailed: {write: func(c cluster, host string) {
		c.report(host, func(r *schema.ServiceReport) { r.Failure = "the unit db.service has failed" })
	}},
	member.Drained:    {write: func(c cluster, host string) { c.set(schema.Drained.Of(host).To(true)) }},
	member.DiskError:  says(message.KeyDisk, message.Message{Text: "input/output error"}),
	member.Unreadable: {write: func(c cluster, host string) { c.scrubFinds(host, schema.DefectUnreadable, 512) }},
	member.NoLogSpace: link("actual-%s/has-emergency", "1"),
	member.Paused:     link("todo-%s/allow-replay", "0"),
	member.Delayed:    link("todo-%s/replay-delay", "3600"),
	member.Evacuated:  {write: func(c cluster, host string) { c.set(schema.Evacuated.Of(host).To(true)) }},
	member.Closed:     link("actual-%s/is-attached", "0"),

	member.RollingBack: link("actual-%s/rewinding", "open,"),
	member.DirtyZone: {write: func(c cluster, host string) {
		replay := schema.Replay.Of(res, host)
		if at, ok := replay.Lookup(c); ok {
			at.Min = max(0, at.Min-1) // a zone beyond the end of the log would count as a newer write
			at.Len = 1
			c.set(replay.To(at))
		}
	}},
}

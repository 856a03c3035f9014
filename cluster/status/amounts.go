package status

import (
	"mars/cluster/model/diskstate"
	"mars/cluster/model/history"
	"mars/cluster/model/member"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Amounts counts the bytes of log for one host: how many exist, how many it has, and how many its disk has. All
// positions count from the start of the oldest log that is known without a gap.
type Amounts struct {
	ok                                bool // the replay position is known
	ReplayNr, BaseNr, FetchNr, WorkNr int
	ReplayPos, FetchPos, WorkSize     int64
	ReplayOff, FetchOff               int64 // the same positions as offsets in the logs ReplayNr and FetchNr
}

func (a Amounts) FetchRest() int64 { return max(0, a.WorkSize-a.FetchPos) }

func (a Amounts) ReplayRest() int64 { return max(0, a.FetchPos-a.ReplayPos) }

func (a Amounts) WorkRest() int64 { return max(0, a.WorkSize-a.ReplayPos) }

// logSizes returns two functions for the length of a log: what host has of it, and the most that any host has. They
// return false if nothing is known about the log. On this machine the files count, for other hosts their version links.
func (c *Context) logSizes(host string) (here, known func(logfile.Name) (int64, bool)) {
	h, files := c.history(), make(map[logfile.Name]int64)
	if c.Logs != nil {
		for _, f := range c.Logs(c.Res) {
			files[f.Name] = f.Size
		}
	}
	here = func(log logfile.Name) (int64, bool) {
		if host != c.Node {
			return h.Holds(host, log)
		}
		size, ok := files[log]
		return size, ok
	}
	known = func(log logfile.Name) (int64, bool) {
		size, ok := files[log]
		return max(size, h.Length(log)), ok || h.Mentions(log)
	}
	return here, known
}

// Amounts counts the logs in the history that host should have. Other branches do not count.
func (c *Context) Amounts(host string) Amounts {
	e := c.evaluation()
	a, ok := e.amounts[host]
	if !ok {
		a = c.countLogs(host, c.is(schema.IsPrimary, host))
		e.amounts[host] = a
	}
	return a
}

// countLogs computes the Amounts of a host. If isPrimary is true, it leaves out the logs that the host would have to
// fetch from other members, because a primary does not replay them.
func (c *Context) countLogs(host string, isPrimary bool) Amounts {
	rep, ok := schema.Replay.Of(c.Resource(), host).Lookup(c.Tree)
	if !ok {
		return Amounts{}
	}
	here, known := c.logSizes(host)
	h := c.history()
	a := Amounts{ok: true, ReplayNr: rep.Seq, BaseNr: rep.Seq, FetchNr: rep.Seq, WorkNr: rep.Seq, ReplayOff: rep.Min, FetchOff: rep.Min}
	older := int64(0)
	for _, p := range h.Past(host) {
		if _, ok := known(p.Log); !ok {
			break
		}
		older += p.End
		a.BaseNr = p.Log.Seq
	}
	a.ReplayPos = older + rep.Min
	a.FetchPos, a.WorkSize = a.ReplayPos, a.ReplayPos
	fetched := true // all logs so far are complete here
	for i, p := range h.Ahead(host, isPrimary) {
		size := func(of func(logfile.Name) (int64, bool)) (int64, bool) {
			n, ok := of(p.Log)
			if p.End >= 0 {
				n = min(n, p.End) // the rest belongs to another branch
			}
			if i == 0 {
				return n - rep.Min, ok && n >= rep.Min
			}
			return n, ok
		}
		if n, ok := size(here); fetched && ok {
			a.FetchPos += n
			a.FetchNr = p.Log.Seq
			a.FetchOff = n
			if i == 0 {
				a.FetchOff += rep.Min
			}
		} else {
			fetched = false
		}
		if n, ok := size(known); ok {
			a.WorkSize += n
		}
		a.WorkNr = p.Log.Seq
	}
	a.WorkSize = max(a.WorkSize, a.FetchPos)
	return a
}

// Size returns the size of all volumes of the resource in bytes; 0 while its link is broken.
func (c *Context) Size() int64 {
	l := layout(c)
	return withoutHoles(l, l.Size())
}

// SyncAmounts returns how many bytes of the disks are synced, and how many have to be.
func (c *Context) SyncAmounts(host string) (pos, size int64) {
	l := layout(c)
	pos, size = c.syncAddresses(host)
	return withoutHoles(l, pos), withoutHoles(l, size)
}

// syncAddresses returns the address up to which host is synced, and the one that it has to reach.
func (c *Context) syncAddresses(host string) (pos, size int64) {
	size = c.Size()
	if size > 0 {
		size = diskstate.ReadSizes(c.Tree, c.Resource(), host).Replica
	}
	return c.stateOf(host).Copied(), size
}

func (c *Context) SyncRest(host string) int64 {
	pos, size := c.SyncAmounts(host)
	return max(0, size-pos)
}

// Consistent reports whether the disk of host is a state that the device has had, or could be paused in one at any
// time: the resync is complete, replay has passed the sync end, and no rollback is unfinished.
// While a disk has a dirty zone, it is inconsistent if it is detached or nothing is replayed. With strict, that also
// applies to a primary.
func (c *Context) Consistent(host string, strict bool) bool {
	s := c.stateOf(host)
	progress := s.Progress()
	if progress.Disk() != member.Consistent || s.HasAny(member.Unconfirmed, member.OtherDisk, member.RollingBack, member.DirtyZone) {
		return false
	}
	switch {
	case progress.Position.V.Len == 0:
		return true
	case c.is(schema.IsPrimary, host):
		return !strict
	}
	return c.Alive(host) // otherwise no running replay will leave the dirty zone
}

// Orphan reports whether the log at the replay position is missing on this machine, or too short.
func (c *Context) Orphan(host string) bool {
	if host != c.Node || c.Logs == nil || c.is(schema.IsPrimary, host) {
		return false
	}
	rep, ok := schema.Replay.Of(c.Resource(), host).Lookup(c.Tree)
	if !ok {
		return true
	}
	for _, f := range c.Logs(c.Res) {
		if f.Name.Seq == rep.Seq && f.Name.Host == rep.Origin {
			return f.Size < rep.Min
		}
	}
	return true
}

// Rate returns a rate in bytes per second; kind is if, sync, file or replay. It is 0 for an unreachable host.
func (c *Context) Rate(host, kind string) int64 {
	return c.rateLink(host, schema.AmountRate.Of(c.Resource(), host, kind)) * 1024
}

// WriteRate returns how much applications write to the device of host, in bytes per second. The original publishes
// only the sum of reads and writes.
func (c *Context) WriteRate(host string) int64 {
	if !schema.AmountRate.Of(c.Resource(), host, "write").Exists(c.Tree) {
		return c.Rate(host, "if")
	}
	return c.Rate(host, "write")
}

// OpsRate returns a rate in operations per second.
func (c *Context) OpsRate(host, kind string) int64 {
	return c.rateLink(host, schema.OpsRate.Of(c.Resource(), host, kind))
}

func (c *Context) rateLink(host string, link *schema.Link[int64]) int64 {
	if !c.Alive(host) {
		return 0
	}
	return max(0, link.Get(c.Tree))
}

// Remain returns the remaining time in seconds: 0 when done, -1 when unknown.
func Remain(rest, rate int64) float64 {
	switch {
	case rest <= 0:
		return 0
	case rate <= 0:
		return -1
	}
	return float64(rest) / float64(rate)
}

// StampOf returns when a host has last made progress: in replay ("replay"), or in the length of the logs that it has
// ("fetch", "work"). "alive" returns its last heartbeat.
func (c *Context) StampOf(host, what string) symlinktree.Stamp {
	switch what {
	case "replay":
		return c.Stamp(schema.Replay.Of(c.Resource(), host).Path)
	case "alive":
		return schema.Time.Of(host).Get(c.Tree)
	}
	var newest symlinktree.Stamp
	for at, e := range schema.Version.Row.In(c.Tree.List(schema.ResourceDir.Of(c.Resource()).Path)) {
		if at.Host == host {
			newest = max(newest, e.Stamp)
		}
	}
	return newest
}

// LogBytes returns the size of the logs on this machine: of all, or only of those that no member needs.
func (c *Context) LogBytes(deletable bool) int64 {
	if c.Logs == nil {
		return 0
	}
	needs := history.NeededLogsOf(c.history())
	var n int64
	for _, f := range c.Logs(c.Res) {
		if !deletable || !needs.Has(f.Name) {
			n += f.Size
		}
	}
	return n
}

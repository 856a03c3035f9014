package status

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"mars/cluster/model/space"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/logfile"
)

// Space returns how full the file system of the tree is, in percent, and the free bytes. Links contain whole GiB,
// rounded down. On a small file system that matters, so up to one GiB more is assumed to be free; its emergency level
// is exact.
func (n *NodeReport) Space() (used, left float64, known bool) {
	if n.RestSpace == nil || n.TotalSpace == nil || *n.TotalSpace == 0 {
		return 0, 0, false
	}
	const unit = 1 << 30
	total, left := float64(*n.TotalSpace), float64(*n.RestSpace)
	if total < smallSpace && !n.exactSpace {
		left = min(total, left+unit)
	}
	return 100 * (1 - left/total), left, true
}

// space reports that the file system of the tree is filling up. It is one finding, even if several limits are exceeded.
func (x *finder) space(n *NodeReport) {
	limits := x.ResourceLimits()
	link := schema.RestSpace.Of(n.Host).Path
	used, left, known := n.Space()
	fill := "filling up"
	var condition *Condition
	worst := Info
	if known {
		fill = fmt.Sprintf("%.0f %% full, with %s left", used, wording.HumanNumber(left))
		if s := limits.FreeOf(float64(*n.TotalSpace)).Falling(left); s > Info {
			condition, worst = condSpaceFree, s
		}
		if s := limits.Used.Rising(used); s > Info {
			condition, worst = condSpaceUsed, max(worst, s)
		}
	}
	if n.Emergency > 0 {
		condition = condEmergencyLevel
		worst = max(worst, min(Critical, Severity(n.Emergency)))
		link = schema.SpaceLevel.Of(n.Host).Path
	}
	if condition != nil {
		use, command, at := x.spaceUse(n.Host)
		x.Add(condition, link, "fill", fill, "level", fmt.Sprint(n.Emergency), "use", use, "command", command, "at", at).Worse(worst)
	}
}

// spaceUse describes what fills the file system of the tree on a host. It returns the command that frees space, or
// shows what can be deleted, and the host to type it on.
func (c *Context) spaceUse(host string) (use, command, at string) {
	const showsFreeSpace = ". The action shows the free space"
	if host != c.Node || c.Logs == nil {
		if c.Root == "" {
			return showsFreeSpace, "df -h", host
		}
		return showsFreeSpace, "df -h " + input.ShellWord(c.Root), host
	}
	var logs, unused int64
	var kept laggingMember
	var overfull string // a resource whose current log cannot fit
	for _, res := range ResourcesOf(c.Tree, host) {
		one := c.about(res, c.Host)
		logs, unused = logs+one.LogBytes(false), unused+one.LogBytes(true)
		if w := one.lastToReplay(); w.bytes > kept.bytes {
			kept = w
		}
		if one.logExceedsRoom(host) {
			overfull = res
		}
	}
	filled := logs // if the used space is unknown: only logs
	if n := c.NodeReport(); n.RestSpace != nil && n.TotalSpace != nil {
		filled = *n.TotalSpace - *n.RestSpace
	}
	switch {
	case unused > 0 && unused >= filled/10:
		// force: includes recent logs, which cron keeps
		return fmt.Sprintf(". The action deletes %s of logs that no member needs", wording.Bytes(unused)),
			"marsadm log-delete-all --force all", host
	case logs < filled/2:
		return fmt.Sprintf(". Only %s of the used space are logs. The action shows what else fills the file system", wording.Bytes(logs)),
			"du -xahd1 " + input.ShellWord(c.mountOfRoot()) + " | sort -h | tail", host
	case overfull != "":
		return ". One log of " + overfull + " is larger than the space for logs on " + host +
				". Enlarge the file system, or skip that log with a resync",
			"marsadm invalidate " + overfull, host
	case kept.bytes > 0 && kept.bytes >= logs/2:
		use = fmt.Sprintf(". %s of the used space are logs, kept for %s, which has not replayed them", wording.Bytes(logs), kept.member)
		if !kept.c.Contact(kept.member).Within(c.silenceLimit()) {
			use += fmt.Sprintf(". If %s is gone for good: marsadm --host=%s --force leave-resource %s",
				kept.member, kept.member, kept.c.Res)
		}
		command, at = kept.catchUpCommand()
		return use, command, at
	}
	return fmt.Sprintf(". %s of the used space are logs. The action begins new logs. "+
		"Then the old logs can be deleted as soon as all members have replayed them", wording.Bytes(logs)), "marsadm cron", host
}

// logExceedsRoom reports whether a member cannot store the log that it replays, and the primary has left that log. The
// log was written before the member had joined, or by a rollback.
func (c *Context) logExceedsRoom(host string) bool {
	room, known := space.LogRoomOf(c.Tree, host)
	at := schema.Replay.Of(c.Resource(), host).Get(c.Tree)
	left := schema.Replay.Of(c.Resource(), c.Designated()).Get(c.Tree).Seq > at.Seq
	log := logfile.Name{Seq: at.Seq, Host: at.Origin}
	here, length := c.logSizes(host)
	fetched, _ := here(log)
	size, _ := length(log)
	return known && left && fetched < size && size > room.Bytes
}

// laggingMember is a member for which logs are kept.
type laggingMember struct {
	c      *Context // context of the resource
	member string
	bytes  int64 // log that it has not replayed
}

// lastToReplay returns the member that has most left to replay.
func (c *Context) lastToReplay() (last laggingMember) {
	for _, m := range Members(c.Tree, c.Res) {
		if rest := c.Amounts(m).WorkRest(); rest > last.bytes && !schema.GivenUp(c.Tree, c.Resource(), m) {
			last = laggingMember{c, m, rest}
		}
	}
	return last
}

// catchUpCommand returns the command with which the member continues, and the host to type it on.
func (w *laggingMember) catchUpCommand() (command, at string) {
	for _, s := range []struct {
		flag schema.Flag
		verb string
	}{{schema.Attach, "up"}, {schema.Connect, "resume-fetch"}, {schema.AllowReplay, "resume-replay"}} {
		if !w.c.is(s.flag, w.member) {
			return "marsadm " + s.verb + " " + w.c.Res, w.member
		}
	}
	if !w.c.Contact(w.member).Within(w.c.silenceLimit()) {
		l := w.c.checkConnection(w.c.Node, w.member)
		return l.command, l.commandHost
	}
	return "marsadm view --watch " + w.c.Res, w.member
}

// mountOfRoot returns the mount point of the file system of the tree.
func (c *Context) mountOfRoot() string {
	best := ""
	if c.Mounts != nil {
		for _, m := range c.Mounts() {
			if rel, err := filepath.Rel(m.Point, c.Root); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") &&
				len(m.Point) > len(best) {
				best = m.Point
			}
		}
	}
	return cmp.Or(best, c.Root)
}

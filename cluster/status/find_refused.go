package status

import (
	"cmp"
	"slices"

	"mars/symlinktree"
)

// refusedMessage is the key of marsd's message about a log that does not continue what the disk has.
const refusedMessage = "err-log-refused"

// refusedLog returns why replay on host has refused a log; empty if it has not.
func (c *Context) refusedLog(host string) string {
	link := c.Actual(host, "msg-"+refusedMessage)
	v, ok := c.Tree.Get(link)
	if !ok || !Says(refusedMessage, v, 0) {
		return ""
	}
	return cmp.Or(MessageText(c.Tree, link), v)
}

// canTakeOver reports whether a forced takeover by host ends with a device.
func (c *Context) canTakeOver(host string) bool {
	return hasUsableDisk(c.Tree, c.Resource(), host) && c.refusedLog(host) == ""
}

// logRefused reports a log that replay has refused. The disk has to be copied again, from a primary on another host.
func (x *finder) logRefused(text string) {
	link, p := x.actual("msg-"+refusedMessage), x.c.Designated()
	if p != "" && p != x.r.Host {
		x.add("log-refused", link, "text", text)
		return
	}
	best := x.replacement()
	if best == "" {
		x.add("log-refused-last", link, "text", text)
		return
	}
	res, hint := x.r.Resource, ""
	command := forcedTakeoverOf(res)
	if x.r.Split == nil && isAhead(x.c.history(), best, x.r.Host) && symlinktree.LeadingInt(x.r.Log.ReplayText) < 0 {
		command = "marsadm primary " + res // it waits for the position of any other primary
	}
	if !x.reachable(best) {
		hint = ". The action needs " + best + ", which is silent"
	}
	x.add("log-refused-primary", link, "text", text, "best", best, "command", command, "hint", hint)
}

// replacement returns the other member with the most writes that can take over, a reachable one if possible; empty if
// there is none.
func (x *finder) replacement() (best string) {
	h := x.c.history()
	for _, m := range h.Hosts() {
		if m == x.r.Host || !slices.Contains(x.r.Members, m) || !x.c.canTakeOver(m) {
			continue
		}
		if best == "" || x.reachable(m) && !x.reachable(best) || x.reachable(m) == x.reachable(best) && isAhead(h, m, best) {
			best = m
		}
	}
	return best
}

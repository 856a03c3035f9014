package status

import (
	"slices"

	"mars/cluster/internal/state/condition"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
)

// refusedLog returns why replay on host has refused a log; empty if it has not.
func (c *Context) refusedLog(host string) string {
	v := message.Of(c.Resource(), host).Read(c.Tree, message.KeyRefused)
	if v.State == schema.Broken {
		return v.Text
	}
	return v.V.Text
}

// canTakeOver reports whether a forced takeover by host ends with a device.
func (c *Context) canTakeOver(host string) bool {
	return hasUsableDisk(c.Tree, c.Resource(), host) && c.refusedLog(host) == ""
}

// logRefused reports a log that replay has refused. The disk has to be copied again, from a primary on another host.
func (x *finder) logRefused(text string) {
	link, p := x.Source().Link(message.KeyRefused), x.Designated()
	if p != "" && p != x.Host {
		x.Add("log-refused", link, "text", text)
		return
	}
	best := x.replacement()
	if best == "" {
		x.Add("log-refused-last", link, "text", text)
		return
	}
	res, hint := x.r.Resource, ""
	command := condition.ForcedTakeoverOf(res)
	if x.r.Split == nil && isAhead(x.c.history(), best, x.Host) && schema.ReplayCode.Of(x.Res, x.Host).Get(x.Tree).Code < 0 {
		command = "marsadm primary " + res // it waits for the position of any other primary
	}
	if !x.reachable(best) {
		hint = ". The action needs " + best + ", which is silent"
	}
	x.Add("log-refused-primary", link, "text", text, "best", best, "command", command, "hint", hint)
}

// replacement returns the other member with the most writes that can take over, a reachable one if possible; empty if
// there is none.
func (x *finder) replacement() (best string) {
	h := x.c.history()
	for _, m := range h.Hosts() {
		if m == x.Host || !slices.Contains(x.Members, m) || !x.c.canTakeOver(m) {
			continue
		}
		if best == "" || x.reachable(m) && !x.reachable(best) || x.reachable(m) == x.reachable(best) && isAhead(h, m, best) {
			best = m
		}
	}
	return best
}

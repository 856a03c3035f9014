package macro

import (
	"fmt"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// wordMacros return words and lines for screens. The texts in views/ arrange them.
func wordMacros() []Macro {
	line := func(name, help, what string, rest func(c *Context, h string) int64, kind string) []Macro {
		at := func(per, hrs string) func(c *Context, h string) string {
			return func(c *Context, h string) string {
				return c.restLine(h, what, rest(c, h), c.Rate(h, kind), per, hrs)
			}
		}
		return []Macro{perHost(name, help, at("s", "")), perHost(name+"-1and1", help+", compact layout", at("sec", " hrs"))}
	}
	out := []Macro{
		perHost("device-stats", "state of the device", (*Context).deviceStats),
		perHost("diskstate", "state of the disk in one word", (*Context).Diskstate),
		perHost("diskstate-1and1", "Uptodate, Outdated, Inconsistent or Detached", (*Context).diskstateShort),
		perHost("replstate", "state of the replication in one word", (*Context).Replstate),
		perHost("flags", "six letters: device consistent attached synced fetched replayed", (*Context).Flags),
		perHost("flags-1and1", "the switches sync, fetch, replay as letters", (*Context).flagsShort),
		perHost("outdated-flags", "F, R, FR: what is behind, with H before a gap in the log (emergency mode); or nothing",
			func(c *Context, h string) string {
				return strings.Trim(c.Outdated(h), "[]")
			}),
		perHost("role", "the actual role of the host", (*Context).Role),
		perHost("role-1and1", "Primary or Secondary", func(c *Context, h string) string {
			if schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree) {
				return "Primary"
			}
			return "Secondary"
		}),
		perHost("todo-role", "the designated role of the host", (*Context).TodoRole),
		{Name: "primarynode", Help: "the designated primary", Eval: func(c *Context, _ Args) string { return c.Designated() }},
		{Name: "commstate", Help: "how long the designated primary has been unreachable", Eval: func(c *Context, _ Args) string {
			return c.commstate()
		}},
		{Name: "member-counts", Help: "[members/hosts of the cluster]", Eval: func(c *Context, _ Args) string { return c.counts() }},
		{Name: "split-brain-warning", Help: "warns of a split brain on the error output", Eval: func(c *Context, _ Args) string {
			for _, line := range c.SplitLines(c.Split()) {
				if c.Warn != nil {
					c.Warn(line)
				}
			}
			return ""
		}},
		perHost("replica-lines", "the other members that are stopped or unreachable", (*Context).replicaLines),
		perHost("resource-hints", "space that is not used", (*Context).hints),
		perHost("resource-errors", "messages of a resource", (*Context).messageBlock),
		perHost("sync-line", "what is left to sync", (*Context).syncLine),
	}
	out = append(out, line("fetch-line", "what is left to fetch", "fetch", func(c *Context, h string) int64 {
		return c.Amounts(h).FetchRest()
	}, "file")...)
	return append(out, line("replay-line", "what is left to replay", "replay", func(c *Context, h string) int64 {
		return c.Amounts(h).ReplayRest()
	}, "replay")...)
}

func (c *Context) syncLine(host string) string {
	pos, size := c.SyncAmounts(host)
	rate := c.Rate(host, "sync")
	return fmt.Sprintf("       > sync: %s rate: %s/sec  remaining: %s hrs\n",
		wording.HumanNumber(float64(pos), float64(size)), wording.HumanNumber(float64(rate)),
		wording.HumanSeconds(status.Remain(size-pos, rate)))
}

// restLine returns a line about what is left to fetch or to replay, with its age and lag if they are long.
func (c *Context) restLine(host, what string, rest, rate int64, per, hrs string) string {
	out := fmt.Sprintf("       > %s: %s", what, wording.HumanNumber(float64(rest)))
	if rest > 0 {
		age := c.Age(c.StampOf(host, what))
		if age >= c.Window {
			out += " age: " + wording.HumanSeconds(age.Seconds())
		}
		if lag, known := c.Lag(host, what); what == "fetch" && known && lag >= c.Window.Seconds() {
			out += " lag: " + wording.HumanSeconds(lag)
		}
		if what == "fetch" && age > c.Stuck && c.Warn != nil {
			c.Warn(fmt.Sprintf("replay of %s appears to be stuck for ~%s", c.Res, wording.HumanSeconds(age.Seconds())))
		}
	}
	return out + fmt.Sprintf(" rate: %s/%s remaining: %s%s\n",
		wording.HumanNumber(float64(rate)), per, wording.HumanSeconds(status.Remain(rest, rate)), hrs)
}

func (c *Context) diskstateShort(host string) string {
	a := c.Amounts(host)
	switch {
	case !schema.Attach.Of(c.Resource(), host).Get(c.Tree):
		return "Detached"
	case !c.Consistent(host, false):
		return "Inconsistent"
	case (a.WorkRest() > 0 || c.BehindHole(host) != "") && !schema.IsPrimary.Of(c.Resource(), host).Get(c.Tree):
		return "Outdated" + c.Outdated(host)
	}
	return "Uptodate"
}

func (c *Context) flagsShort(host string) string {
	letter := func(name, l string) string {
		if c.On(c.Todo(host, name)) {
			return l
		}
		return "-"
	}
	return "-" + letter("sync", "S") + letter("connect", "F") + letter("allow-replay", "R") + "-"
}

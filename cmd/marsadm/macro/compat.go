package macro

import (
	"slices"
	"strconv"
	"strings"

	"mars/cluster/model/member"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// compatMacros are additional names that scripts of the original use.
func compatMacros() []Macro {
	mount := func(name, no, help string, f func(m status.Mount) string) Macro {
		return prim("known-device-"+name, "", help, func(c *Context, _ Args) string {
			if m, ok := c.Mounted(c.Node); ok {
				return f(m)
			}
			return no
		})
	}
	res := func(c *Context, a Args) string { return a.At(0, c.Res) }
	out := []Macro{
		prim("does", "{name}{host}", "state link is-NAME; fetch and attach are known by these names too", func(c *Context, a Args) string {
			return flag(c.On(c.Actual(a.At(1, c.Host), stateLink(a.At(0, "")))))
		}),
		prim("todo", "{name}{host}", "switch NAME", func(c *Context, a Args) string {
			if a.At(0, "") == "primary" {
				return flag(c.Designated() == a.At(1, c.Host))
			}
			return flag(c.On(c.Todo(a.At(1, c.Host), switchLink(a.At(0, "")))))
		}),
		prim("actual-primary", "", "the host that says it is primary; the designated one if several do", func(c *Context, _ Args) string {
			found := lists.Filter(status.Members(c.Tree, c.Res), func(h string) bool {
				return schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree)
			})
			if p := c.Designated(); len(found) != 1 && slices.Contains(found, p) {
				return p
			} else if len(found) > 0 {
				return found[0]
			}
			return ""
		}),
		prim("nr-emergency", "", "number of members in emergency mode", func(c *Context, _ Args) string {
			return strconv.Itoa(c.Count("has-emergency"))
		}),
		perHost("known-device-users", "the mounts and processes that use the block device",
			func(c *Context, h string) string { return c.DeviceUsers(h) }),
		perHost("known-device-pause", "seconds that users of the block device last waited for marsd", func(c *Context, h string) string {
			return schema.DevicePause.Of(c.Resource(), h).Text(c.Tree)
		}),
		mount("mounted", "0", "1 if the device is mounted here", func(status.Mount) string { return "1" }),
		mount("mountpoint", "", "where the device is mounted here", func(m status.Mount) string { return m.Point }),
		mount("fstype", "", "type of the filesystem mounted here", func(m status.Mount) string { return m.FSType }),
		mount("mountflags", "", "options of that mount", func(m status.Mount) string { return m.Flags }),
		perHost("get-log-status", "error and warning lines of resource-RES/logstatus-HOST.status", func(c *Context, h string) string {
			keep := lists.Filter(strings.Split(c.statusText("logstatus-"+h+".status"), "\n"), func(l string) bool {
				return strings.Contains(l, "error") || strings.Contains(l, "warn")
			})
			return lines(keep)
		}),
		prim("systemd-unit", "", "START STOP units", func(c *Context, _ Args) string {
			start := schema.StartUnit.Of(c.Resource()).Get(c.Tree)
			if start == "" {
				return ""
			}
			return start + " " + schema.StopUnit.Of(c.Resource()).Get(c.Tree)
		}),
		perHost("syncpos-size", "log position that replay has to pass after the initial sync or a resync",
			func(c *Context, h string) string { return itoa(c.syncEnd(h).Min) }),
		perHost("syncpos-pos", "log position of replay, if in the same log", func(c *Context, h string) string {
			rep, ok := schema.Replay.Of(c.Resource(), h).Lookup(c.Tree)
			end := c.syncEnd(h)
			switch {
			case !ok || rep.Seq < end.Seq:
				return "0"
			case rep.Seq > end.Seq:
				return itoa(end.Min)
			}
			return itoa(rep.Min)
		}),
	}
	for _, s := range []struct{ name, digit, help string }{{"fat", "4", "fatal errors"}, {"err", "3", "errors"}, {"wrn", "2", "warnings"}} {
		text := func(c *Context, _ Args) string { return c.statusText(s.digit + ".*.status") }
		out = append(out, prim("get-resource-"+s.name, "", "text of status files with "+s.help, text),
			prim("get-resource-"+s.name+"-count", "", "number of lines of status files with "+s.help, func(c *Context, a Args) string {
				return strconv.Itoa(strings.Count(text(c, a), "\n"))
			}))
	}
	for _, f := range []struct {
		name, link, help string
	}{{"potential-features", "features", "algorithms that host knows"}, {"implemented-features", "features", "algorithms that host knows"},
		{"usable-features", "usable", "algorithms that every peer knows"}} {
		out = append(out, perHost(f.name, f.help, func(c *Context, h string) string {
			_, _, m := features(c.Value(c.Global(h, f.link)))
			return flagText(m)
		}))
	}
	for _, k := range []struct {
		link *schema.Link[uint32]
		mask int64
	}{{schema.LogCompressions, compressionMask}, {schema.NetCompressions, compressionMask},
		{schema.DisabledLogDigests, digestMask}, {schema.DisabledNetDigests, digestMask}} {
		out = append(out, prim(k.link.Row.Name(), "", "cluster-wide setting of the original", func(c *Context, _ Args) string {
			return flagText(int64(k.link.Get(c.Tree)) & k.mask)
		}))
	}
	out = append(out, list("guest-members", "{res}", "guests of the resource", func(c *Context, a Args) []string {
		return status.Guests(c.Tree, res(c, a))
	})...)
	out = append(out, list("all-members", "", "resources that have members", func(c *Context, _ Args) []string {
		return lists.Filter(status.Resources(c.Tree), func(r string) bool { return len(status.Members(c.Tree, r)) > 0 })
	})...)
	return append(out, list("all-guests", "", "resources that have guests", func(c *Context, _ Args) []string {
		return lists.Filter(status.Resources(c.Tree), func(r string) bool { return len(status.Guests(c.Tree, r)) > 0 })
	})...)
}

// stateLink returns the name of the link that has the state of an activity.
func stateLink(what string) string {
	switch what {
	case "attach", "attached":
		return "is-attached"
	case "fetch", "copy", "connect":
		return "is-copying"
	case "replay", "allow-replay":
		return "is-replaying"
	case "sync":
		return "is-syncing"
	case "emergency":
		return "has-emergency"
	}
	return "is-" + what
}

// switchLink returns the name of the switch for an activity.
func switchLink(what string) string {
	switch what {
	case "fetch":
		return "connect"
	case "replay":
		return "allow-replay"
	}
	return what
}

// syncEnd returns the position that replay must reach before the copied disk of host is consistent; zero if there is none.
func (c *Context) syncEnd(host string) symlinktree.Replay {
	end, ok := member.Read(c.Tree, c.Resource(), host).Progress().SyncEnd()
	if !ok {
		return symlinktree.Replay{}
	}
	return end
}

func (c *Context) statusText(pattern string) string {
	if c.StatusText == nil || c.Res == "" {
		return ""
	}
	return c.StatusText(c.Res, pattern)
}

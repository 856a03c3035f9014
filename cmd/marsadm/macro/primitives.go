package macro

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/sys/lists"
	"mars/symlinktree"
)

// flag prints a truth value as 1 or 0.
func flag(b bool) string { return value.SwitchValue(b) }

func itoa(n int64) string { return strconv.FormatInt(n, 10) }

// ftoa prints a number without a fraction when it has none.
func ftoa(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

// prim makes a macro of a function.
func prim(name, args, help string, f Func) Macro {
	return Macro{Name: name, Args: args, Help: help, Eval: f}
}

// perHost makes a macro about one member: the host of the Context, unless an argument names another one.
func perHost(name, help string, f func(c *Context, host string) string) Macro {
	return Macro{Name: name, Args: "{host}", Help: help, Eval: func(c *Context, a Args) string { return f(c, a.At(0, c.Host)) }}
}

// lines returns the elements of a list, one a line.
func lines(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return strings.Join(list, "\n") + "\n"
}

// list makes two macros: NAME, with one element a line, and count-NAME.
func list(name, args, help string, f func(c *Context, a Args) []string) []Macro {
	return []Macro{
		prim(name, args, help+", one a line", func(c *Context, a Args) string { return lines(f(c, a)) }),
		prim("count-"+name, args, "number of "+help, func(c *Context, a Args) string { return strconv.Itoa(len(f(c, a))) }),
	}
}

// stateMacros return the state of members and their switches.
func stateMacros() []Macro {
	var out []Macro
	for _, s := range []struct{ name, is, todo string }{
		{"attach", "is-attached", "attach"},
		{"sync", "is-syncing", "sync"},
		{"fetch", "is-copying", "connect"},
		{"replay", "is-replaying", "allow-replay"},
	} {
		out = append(out,
			perHost("is-"+s.name, "state link "+s.is, func(c *Context, h string) string { return flag(c.On(c.Actual(h, s.is))) }),
			perHost("todo-"+s.name, "switch "+s.todo, func(c *Context, h string) string { return flag(c.On(c.Todo(h, s.todo))) }),
			prim("nr-"+s.name, "", "number of members with "+s.is, func(c *Context, _ Args) string { return strconv.Itoa(c.Count(s.is)) }),
		)
	}
	isPrimary := func(c *Context, h string) bool { return schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree) }
	return append(out,
		perHost("is-primary", "the device is there", func(c *Context, h string) string { return flag(isPrimary(c, h)) }),
		perHost("is-secondary", "the opposite of is-primary", func(c *Context, h string) string { return flag(!isPrimary(c, h)) }),
		perHost("todo-primary", "host is the designated primary", func(c *Context, h string) string { return flag(c.Designated() == h) }),
		perHost("todo-secondary", "host is not the designated primary", func(c *Context, h string) string {
			return flag(c.Designated() != h)
		}),
		prim("nr-primary", "", "number of actual primaries", func(c *Context, _ Args) string {
			return strconv.Itoa(c.Count("is-primary"))
		}),
		prim("nr-secondary", "", "number of members that are not primary", func(c *Context, _ Args) string {
			return strconv.Itoa(len(status.Members(c.Tree, c.Res)) - c.Count("is-primary"))
		}),
		perHost("is-emergency", "the resource is in emergency mode", func(c *Context, h string) string {
			return flag(schema.HasEmergency.Of(c.Resource(), h).Get(c.Tree))
		}),
		prim("get-primary", "", "the designated primary", func(c *Context, _ Args) string { return c.Designated() }),
		prim("is-split-brain", "", "the histories of two members have diverged", func(c *Context, _ Args) string {
			return flag(c.Split().Found)
		}),
		prim("is-history-unknown", "", "version links are missing, so a split brain cannot be excluded", func(c *Context, _ Args) string {
			return flag(c.Split().Unknown)
		}),
		perHost("is-behind-hole", "the disk lacks writes that a primary has made without a log (emergency mode)",
			func(c *Context, h string) string {
				return flag(c.BehindHole(h) != "")
			}),
		perHost("is-orphan", "the log to replay is missing", func(c *Context, h string) string {
			return flag(status.IsMember(c.Tree, c.Res, h) && c.Orphan(h))
		}),
		perHost("is-consistent", "the disk is crash-consistent: it has a state that the device once had", func(c *Context, h string) string {
			return flag(c.Consistent(h, true))
		}),
		perHost("is-almost-consistent", "as is-consistent, but a primary may have unwritten data", func(c *Context, h string) string {
			return flag(c.Consistent(h, false))
		}),
		prim("is-alive", "{host}", "host (default: the designated primary) sends heartbeats", func(c *Context, a Args) string {
			def := c.Host
			if p := c.Designated(); c.Res != "" && p != "" {
				def = p
			}
			return flag(c.Alive(a.At(0, def)))
		}),
		prim("is-module-loaded", "", "marsd runs on this node", func(c *Context, _ Args) string { return flag(c.DaemonRuns()) }),
		prim("is-member", "{res}{host}", "host stores the resource", func(c *Context, a Args) string {
			return flag(status.IsMember(c.Tree, a.At(0, c.Res), a.At(1, c.Host)))
		}),
		prim("is-guest", "{res}{host}", "host watches the resource without a disk", func(c *Context, a Args) string {
			return flag(slices.Contains(status.Guests(c.Tree, a.At(0, c.Res)), a.At(1, c.Host)))
		}),
		perHost("get-disk", "the backing disk", func(c *Context, h string) string { return schema.Disk.Of(c.Resource(), h).Get(c.Tree) }),
		perHost("get-device", "the device name", func(c *Context, h string) string { return c.Device(h) }),
		perHost("disk-present", "the backing disk is there", func(c *Context, h string) string { return flag(c.HasDisk(h) == "1") }),
		perHost("disk-error", "last error of the disk", func(c *Context, h string) string {
			return schema.DiskError.Of(c.Resource(), h).Text(c.Tree)
		}),
		perHost("device-present", "the device is there", func(c *Context, h string) string {
			return flag(c.DevicePresent(h))
		}),
		perHost("device-opened", "clients of the device", func(c *Context, h string) string {
			return itoa(schema.OpenCount.Of(c.Resource(), h).Get(c.Tree))
		}),
		perHost("device-nrflying", "requests in flight", func(c *Context, h string) string {
			return itoa(schema.InFlight.Of(c.Resource(), h).Get(c.Tree))
		}),
		perHost("device-error", "error state of the device", func(c *Context, h string) string {
			return itoa(schema.LogError.Of(c.Resource(), h).Get(c.Tree))
		}),
		perHost("device-completion-stamp", "when the last request was completed", func(c *Context, h string) string {
			if v := schema.SlowRequest.Of(c.Resource(), h).Text(c.Tree); v != "" {
				return v
			}
			return "0"
		}),
		perHost("device-completion-age", "seconds since then", func(c *Context, h string) string {
			done, ok := schema.SlowRequest.Of(c.Resource(), h).Lookup(c.Tree)
			if !ok || done == 0 {
				return "0" // there was no request yet
			}
			return itoa(c.Real.Unix() - c.Real.Add(-c.Since(done, schema.SlowRequest.Of(c.Resource(), h).Path)).Unix())
		}),
		perHost("present-disk", "deprecated: = disk-present", func(c *Context, h string) string { return flag(c.HasDisk(h) == "1") }),
		perHost("present-device", "deprecated: = device-present", func(c *Context, h string) string { return flag(c.DevicePresent(h)) }),
		perHost("log-damage", "where the log of host is damaged, and the bytes after it", func(c *Context, h string) string {
			return schema.LogDamage.Of(c.Resource(), h).Text(c.Tree)
		}),
		perHost("replay-code", "how replay ended", func(c *Context, h string) string {
			return schema.ReplayCode.Of(c.Resource(), h).Text(c.Tree)
		}),
	)
}

// logMacros return positions, sizes and remaining bytes of sync, fetch, replay, and of fetch and replay together (work).
func logMacros() []Macro {
	type span struct{ pos, size int64 }
	spans := map[string]func(c *Context, h string) span{
		"sync":   func(c *Context, h string) span { p, s := c.SyncAmounts(h); return span{p, s} },
		"fetch":  func(c *Context, h string) span { a := c.Amounts(h); return span{a.FetchPos, a.WorkSize} },
		"replay": func(c *Context, h string) span { a := c.Amounts(h); return span{a.ReplayPos, a.FetchPos} },
		"work":   func(c *Context, h string) span { a := c.Amounts(h); return span{a.ReplayPos, a.WorkSize} },
	}
	var out []Macro
	for name, f := range spans {
		// The data of a gap is in no log, so these sums lack it.
		beforeGap := func(c *Context, h string) bool { return (name == "fetch" || name == "work") && c.BehindHole(h) != "" }
		rest := func(c *Context, h string) int64 { s := f(c, h); return max(0, s.size-s.pos) }
		out = append(out,
			perHost(name+"-pos", "bytes done", func(c *Context, h string) string { return itoa(f(c, h).pos) }),
			perHost(name+"-size", "bytes in all", func(c *Context, h string) string { return itoa(f(c, h).size) }),
			perHost(name+"-rest", "bytes left", func(c *Context, h string) string { return itoa(rest(c, h)) }),
			perHost(name+"-reached", "nothing is left", func(c *Context, h string) string {
				return flag(rest(c, h) == 0 && !beforeGap(c, h))
			}),
			prim(name+"-threshold-reached", "{size}{host}", "at most size bytes are left", func(c *Context, a Args) string {
				return flag(rest(c, a.At(1, c.Host)) <= Number(a.At(0, itoa(c.Threshold))))
			}),
			prim(name+"-almost-reached", "{permille}{host}", "the given part is done", func(c *Context, a Args) string {
				s := f(c, a.At(1, c.Host))
				limit := max(1, Number(a.At(0, "990")))
				return flag(s.pos/limit >= s.size/1000)
			}),
			perHost(name+"-percent", "part done", func(c *Context, h string) string {
				s := f(c, h)
				return ftoa(percent(s.pos, s.size, 100))
			}),
			perHost(name+"-permille", "part done", func(c *Context, h string) string {
				s := f(c, h)
				return ftoa(percent(s.pos, s.size, 1000))
			}),
			prim(name+"-vector", "{delim}{host}", "pos and size", func(c *Context, a Args) string {
				s := f(c, a.At(1, c.Host))
				return itoa(s.pos) + a.At(0, ":") + itoa(s.size)
			}),
		)
	}
	nr := func(name, help string, f func(a status.Amounts) int) Macro {
		return perHost(name, help, func(c *Context, h string) string { return strconv.Itoa(f(c.Amounts(h))) })
	}
	logcount := func(name, help string, f func(a status.Amounts) int) Macro {
		return perHost(name, help, func(c *Context, h string) string { return strconv.Itoa(f(c.Amounts(h)) - c.firstNumber(h)) })
	}
	return append(out,
		prim("summary-vector", "{delim}{host}", "replayed, fetched and known bytes", func(c *Context, a Args) string {
			m, d := c.Amounts(a.At(1, c.Host)), a.At(0, ":")
			return itoa(m.ReplayPos) + d + itoa(m.FetchPos) + d + itoa(m.WorkSize)
		}),
		nr("replay-lognr", "log being replayed", func(a status.Amounts) int { return a.ReplayNr }),
		perHost("replay-basenr", "oldest number without a gap that a log or a version link has",
			func(c *Context, h string) string { return strconv.Itoa(c.firstNumber(h)) }),
		nr("fetch-lognr", "newest log that is here", func(a status.Amounts) int { return a.FetchNr }),
		nr("work-lognr", "newest log that is known", func(a status.Amounts) int { return a.WorkNr }),
		logcount("replay-logcount", "logs up to the one being replayed: replay-lognr less replay-basenr",
			func(a status.Amounts) int { return a.ReplayNr }),
		logcount("fetch-logcount", "logs up to the newest that is here", func(a status.Amounts) int { return a.FetchNr }),
		logcount("work-logcount", "logs up to the newest that is known", func(a status.Amounts) int { return a.WorkNr }),
		perHost("writeback-rest", "bytes not yet on the disk", func(c *Context, h string) string { return itoa(c.Amounts(h).WorkRest()) }),
		prim("deletable-size", "", "bytes of log that every member has on its disk", func(c *Context, _ Args) string {
			return itoa(c.LogBytes(true))
		}),
		prim("occupied-size", "", "bytes of log on this machine", func(c *Context, _ Args) string { return itoa(c.LogBytes(false)) }),
		perHost("disk-size", "size of the backing disk", func(c *Context, h string) string {
			return schema.DiskSize.Of(c.Resource(), h).Text(c.Tree)
		}),
		prim("resource-size", "", "size of the resource; of its first volume if it has several",
			func(c *Context, _ Args) string { return c.firstVolumeSize() }),
		prim("device-size", "", "size of the device while it is there", func(c *Context, _ Args) string {
			if !c.DevicePresent(c.Host) {
				return "0"
			}
			return itoa(Number(c.firstVolumeSize()))
		}),
		prim("resource-possible-size", "", "size that every disk could hold", func(c *Context, _ Args) string {
			return itoa(status.PossibleSize(c.Tree, c.Res))
		}),
	)
}

// firstNumber returns the log number from which the logs of host are counted. It is 0 while a version link with number 0 exists: such
// links are kept one log longer than logs.
func (c *Context) firstNumber(host string) int {
	a := c.Amounts(host)
	if a.BaseNr != 1 {
		return a.BaseNr
	}
	for _, e := range c.Tree.List(c.Resource().Dir()) {
		if n, _, ok := value.NumberedOf(path.Base(e.Path), "version"); ok && n == 0 {
			return 0
		}
	}
	return 1
}

// rateMacros return rates, remaining times, ages and lags.
func rateMacros() []Macro {
	kinds := []struct {
		name, link string
		rest       func(c *Context, h string) int64
	}{
		{"device", "if", nil},
		{"sync", "sync", (*Context).SyncRest},
		{"fetch", "file", func(c *Context, h string) int64 { return c.Amounts(h).FetchRest() }},
		{"replay", "replay", func(c *Context, h string) int64 { return c.Amounts(h).ReplayRest() }},
	}
	var out []Macro
	for _, k := range kinds {
		rate := func(c *Context, h string) string { return itoa(c.Rate(h, k.link)) }
		out = append(out,
			perHost(k.name+"-ops-rate", "operations a second", func(c *Context, h string) string {
				return itoa(c.OpsRate(h, k.link))
			}),
			perHost(k.name+"-amount-rate", "bytes a second", rate),
			perHost(k.name+"-rate", "bytes a second", rate))
		if k.rest != nil {
			out = append(out, perHost(k.name+"-remain", "seconds left, -1 unknown", func(c *Context, h string) string {
				return ftoa(status.Remain(k.rest(c, h), c.Rate(h, k.link)))
			}))
		}
	}
	out = append(out,
		perHost("work-rate", "the faster of fetch and replay", func(c *Context, h string) string {
			return itoa(max(c.Rate(h, "file"), c.Rate(h, "replay")))
		}),
		perHost("work-remain", "seconds left to fetch and replay, -1 unknown", func(c *Context, h string) string {
			a := c.Amounts(h)
			f, r := status.Remain(a.FetchRest(), c.Rate(h, "file")), status.Remain(a.ReplayRest(), c.Rate(h, "replay"))
			if f < 0 || r < 0 {
				return "-1"
			}
			return ftoa(f + r)
		}))
	for _, what := range []string{"alive", "fetch", "replay", "work"} {
		out = append(out,
			perHost(what+"-timestamp", "when progress was last made, in whole seconds; 0 unknown", func(c *Context, h string) string {
				if s := c.StampOf(h, what); s != 0 {
					return itoa(s.Time().Unix())
				}
				return "0"
			}),
			perHost(what+"-age", "seconds since then, -1 unknown", func(c *Context, h string) string {
				s := c.StampOf(h, what)
				if s == 0 {
					return "-1"
				}
				return itoa(max(0, c.Now.Time().Unix()-c.Now.Time().Add(-c.Age(s)).Unix()))
			}),
			perHost(what+"-lag", "seconds behind the designated primary, -1 unknown", func(c *Context, h string) string {
				lag, known := c.Lag(h, what)
				if !known {
					return "-1"
				}
				return itoa(int64(lag))
			}))
	}
	return out
}

// infoMacros return names, lists, messages and values of nodes.
func infoMacros() []Macro {
	global := func(name, key, help string) Macro {
		return perHost(name, help, func(c *Context, h string) string { return c.Value(c.Global(h, key)) })
	}
	out := []Macro{
		global("rest-space", "rest-space", "GiB free in the tree's filesystem"),
		global("total-space", "total-space", "GiB of the tree's filesystem"),
		global("tree", "tree", "version of the tree layout"),
		global("tree-version", "tree", "version of the tree layout"),
		prim("uuid", "", "identity of the cluster", func(c *Context, _ Args) string { return schema.UUID.Get(c.Tree) }),
		prim("time", "", "Lamport seconds", func(c *Context, _ Args) string { return c.Now.String() }),
		prim("real-time", "", "seconds of this machine's clock", func(c *Context, _ Args) string {
			return symlinktree.Stamp(c.Real.UnixNano()).String()
		}),
		prim("get-emergency-limit", "{host}",
			"percentage of the space that must be left, or the resource enters emergency mode",
			func(c *Context, a Args) string {
				return schema.EmergencyLimit.Of(c.Resource(), a.At(0, c.Host)).Text(c.Tree)
			}),
		prim("global-sync-limit-value", "", "initial syncs and resyncs that may run at once on the host, 0 = any number",
			func(c *Context, _ Args) string {
				return schema.SyncLimit.Of(c.Host).Text(c.Tree)
			}),
		prim("features-version", "{host}", "value of the features link", func(c *Context, a Args) string {
			return schema.Features.Of(a.At(0, c.Host)).Text(c.Tree)
		}),
		prim("errno-text", "{numbers}", "names of error numbers", func(_ *Context, a Args) string {
			return status.ErrnoText(a.At(0, "0"))
		}),
	}
	for _, f := range []struct {
		name, key string
		mask      int64
	}{{"digests", "digest", digestMask}, {"compressions", "compression", compressionMask}} {
		out = append(out, perHost("usable-"+f.name, "algorithms that every peer knows", func(c *Context, h string) string {
			_, _, m := features(schema.Usable.Of(h).Text(c.Tree))
			return flagText(m & f.mask)
		}), perHost("implemented-"+f.name, "algorithms that host knows", func(c *Context, h string) string {
			_, _, m := features(schema.Features.Of(h).Text(c.Tree))
			return flagText(m & f.mask)
		}))
		for _, where := range []string{"log", "net"} {
			key := "used-" + where + "-" + f.key
			out = append(out, perHost(key, "algorithm in use", func(c *Context, h string) string {
				return flagText(c.Int(c.Global(h, key)) & f.mask)
			}))
		}
	}
	res := func(c *Context, a Args) string { return a.At(0, c.Res) }
	out = append(out, list("cluster-peers", "", "hosts of the cluster", func(c *Context, _ Args) []string {
		return status.Hosts(c.Tree)
	})...)
	out = append(out, list("cluster-members", "", "hosts of the cluster", func(c *Context, _ Args) []string {
		return status.Hosts(c.Tree)
	})...)
	out = append(out, list("configured-peers", "", "hosts of the cluster", func(c *Context, _ Args) []string {
		return status.Hosts(c.Tree)
	})...)
	out = append(out, list("resource-peers", "{res}", "members of the resource", func(c *Context, a Args) []string {
		return status.Members(c.Tree, res(c, a))
	})...)
	out = append(out, list("resource-members", "{res}", "members of the resource", func(c *Context, a Args) []string {
		return status.Members(c.Tree, res(c, a))
	})...)
	out = append(out, list("guest-peers", "{res}", "guests of the resource", func(c *Context, a Args) []string {
		return status.Guests(c.Tree, res(c, a))
	})...)
	out = append(out, list("all-resources", "", "resources of the cluster", func(c *Context, _ Args) []string {
		return status.Resources(c.Tree)
	})...)
	out = append(out, list("my-resources", "{host}", "resources of host", func(c *Context, a Args) []string {
		return status.ResourcesOf(c.Tree, a.At(0, c.Host))
	})...)
	out = append(out, list("my-members", "{host}", "resources that host stores", func(c *Context, a Args) []string {
		return lists.Filter(status.Resources(c.Tree), func(r string) bool { return status.IsMember(c.Tree, r, a.At(0, c.Host)) })
	})...)
	out = append(out, list("my-guests", "{host}", "resources that host watches", func(c *Context, a Args) []string {
		return lists.Filter(status.Resources(c.Tree), func(r string) bool { return slices.Contains(status.Guests(c.Tree, r), a.At(0, c.Host)) })
	})...)
	return append(out, messageMacros()...)
}

// messageMacros return the messages of a host: {all,the}-{pretty-}{global-}{err-,wrn-,inf-}{msg,count}.
func messageMacros() []Macro {
	out := []Macro{prim("get-msg", "{host}", "deprecated: = the-msg", func(c *Context, a Args) string {
		return lines(c.selectMessages(a.At(0, c.Host), "the", "", ""))
	})}
	for _, which := range []string{"all", "the"} {
		for _, pretty := range []string{"", "pretty-"} {
			for _, scope := range []string{"", "global-"} {
				for _, kind := range []string{"", "err-", "wrn-", "inf-"} {
					get := func(c *Context, a Args) []string { return c.selectMessages(a.At(0, c.Host), which, scope, kind) }
					stem := which + "-" + pretty + scope + kind
					out = append(out, prim(stem+"msg", "{host}", "messages of host", func(c *Context, a Args) string {
						list := get(c, a)
						for i := range list {
							if pretty != "" {
								list[i] = prettyStamps(list[i], c.Real.Location(), which == "all")
							}
						}
						return lines(list)
					}))
					out = append(out, prim(stem+"count", "{host}", "number of messages of host", func(c *Context, a Args) string {
						return strconv.Itoa(len(get(c, a)))
					}))
				}
			}
		}
	}
	return out
}

func (c *Context) selectMessages(host, which, scope, kind string) []string {
	dir := schema.StatusDir.Of(c.Resource(), host).Path
	if scope != "" {
		dir = schema.HostStatusDir.Of(host).Path
	}
	return c.Messages(dir, kind, func(key, text string, stamp symlinktree.Stamp) bool {
		if which == "all" {
			return true
		}
		if m, err := value.ParseMessage(text); err == nil {
			stamp = m.Lamport // the link can be younger than its text
		}
		young := strings.HasPrefix(key, "err-") && c.Age(stamp) < c.Timeout
		return status.Says(key, text, stamp) && !young
	})
}

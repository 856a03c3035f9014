package status

import (
	"time"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/elapsed"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// Age returns how long ago a link with that stamp was written.
func (c *Context) Age(s symlinktree.Stamp) time.Duration {
	if c.LinkAge == nil {
		return time.Duration(c.Now - s)
	}
	return c.LinkAge(s, c.Now)
}

// Since returns how long ago something began that a link dates by the wall clock of its writer. That was before the
// link was written, and no earlier than the difference to the stamp allows.
func (c *Context) Since(began symlinktree.Stamp, link string) time.Duration {
	age, stamp := c.Real.Sub(began.Time()), c.Stamp(link)
	if c.LinkAge == nil || stamp < began {
		return age
	}
	least := c.Age(stamp)
	return min(max(age, least), least+time.Duration(stamp-began))
}

// WriteAge returns how long ago the first record from a position on was written. The stamp of a record counts only
// within the limits that marsd has measured, because the clocks may have been set since.
func (c *Context) WriteAge(at logfile.Position) (age time.Duration, known bool) {
	written, exact, known := c.writtenAt(at)
	var least, most time.Duration
	measured := false
	if c.LogAge != nil {
		least, most, measured = c.LogAge(c.Res, at)
	}
	age = c.Real.Sub(written)
	switch {
	case !measured: // no marsd has measured it
		return max(0, c.Now.Time().Sub(written)), known
	case least == 0 && exact && known && age >= 0 && age <= most:
		return age, true
	case least == 0: // marsd is about to note it
		return min(max(0, c.Age(c.StampOf(c.designatedOrLast(), "fetch"))), most), true
	case known && age >= least-FreshAge: // else a clock is wrong, and the stamp tells nothing
		return min(max(age, least), most), true
	case most < elapsed.Unknown:
		return most, true
	}
	return least, true
}

// lackedAge is WriteAge for the position up to which a member has the logs ("fetch"), or has replayed them ("replay"). A
// node without the logs takes it from the primary.
func (c *Context) lackedAge(host, what string, at logfile.Position) (age time.Duration, known bool) {
	if age, known := c.WriteAge(at); known {
		return age, true
	}
	primary := c.Designated()
	lacked := schema.Lagging.Of(c.Resource(), primary).Get(c.Tree)[host]
	since := lacked.OnDisk
	if what == "fetch" {
		since = lacked.InLogs
	}
	if since != 0 {
		return c.Age(since), true
	}
	publishes := !IsMember(c.Tree, c.Res, c.Node) && buildtag.AllHave(c.Tree, buildtag.Level08, primary)
	if newest := c.StampOf(primary, "fetch"); publishes && newest != 0 { // the write is too recent to be published
		return c.Age(newest), true
	}
	return 0, false
}

// writtenAt returns the stamp of the first record from a position on. If the logs of this machine end before it, exact
// is false and the stamp is that of their last record.
func (c *Context) writtenAt(at logfile.Position) (stamp time.Time, exact, ok bool) {
	if c.Written == nil {
		return stamp, false, false
	}
	var files []logfile.Info
	if c.Logs != nil {
		files = c.Logs(c.Res)
	}
	var last logfile.Name
	if at.Log.Host != "" {
		last = at.Log
	}
	for _, f := range files {
		switch {
		case f.Name.Seq < at.Log.Seq || f.Size == 0:
		case f.Name.Seq > at.Log.Seq:
			stamp, ok = c.Written(c.Res, logfile.Position{Log: f.Name})
			return stamp, true, ok
		case at.Log.Host != "" && f.Name != at.Log:
		case f.Size > at.Offset:
			stamp, ok = c.Written(c.Res, logfile.Position{Log: f.Name, Offset: at.Offset})
			return stamp, true, ok
		default:
			last = f.Name
		}
	}
	stamp, ok = c.Written(c.Res, logfile.Position{Log: last, Offset: at.Offset})
	return stamp, false, ok
}

// Lag returns the age, in seconds, of the oldest write that host lacks: in its logs ("fetch"), or on its disk
// ("replay"). For "alive" it returns how much older its last heartbeat is than that of the designated primary.
// Writes that are in no log count, too.
func (c *Context) Lag(host, what string) (seconds float64, known bool) {
	seconds, known = c.loggedLag(host, what)
	if what == "alive" {
		return seconds, known
	}
	if age, lacks := c.unloggedAge(host); lacks {
		return max(0, seconds, age.Seconds()), true
	}
	return seconds, known
}

// unloggedAge returns how long ago the first gap after the position of host began. The links do not tell when the first
// write of a gap came, so it can be younger.
func (c *Context) unloggedAge(host string) (age time.Duration, lacks bool) {
	if c.BehindHole(host) == "" {
		return 0, false
	}
	position := c.Amounts(host).ReplayNr
	var began symlinktree.Stamp
	for at, e := range schema.Version.Row.In(c.Tree.List(c.Resource().Dir())) {
		v, ok := c.history().Link(at.Host, at.Seq)
		isLaterGap := ok && v.IsHole() && at.Seq > position
		if isLaterGap && (began == 0 || e.Stamp < began) {
			began = e.Stamp
		}
	}
	if began == 0 { // its link is deleted
		began = c.StampOf(host, "replay")
	}
	return c.Age(began), true
}

// loggedLag returns the age of the oldest logged write that host lacks. Unlogged writes do not count.
func (c *Context) loggedLag(host, what string) (seconds float64, known bool) {
	p := c.Designated()
	a := c.Amounts(host)
	if p == "" {
		return -1, false
	}
	if a.ok && host != p && what != "alive" {
		rest := a.WorkRest()
		nr := a.ReplayNr
		off := a.ReplayOff
		if what == "fetch" {
			rest = a.FetchRest()
			nr = a.FetchNr
			off = a.FetchOff
		}
		if rest == 0 {
			return c.longestSilence(p, host)
		}
		if age, ok := c.lackedAge(host, what, positionIn(nr, off)); ok {
			return age.Seconds(), true
		}
	}
	// The logs here do not show it. It is at least the time between the last progress of both hosts, and the age of the
	// primary's newest write.
	there, here := c.StampOf(p, what), c.StampOf(host, what)
	if there == 0 || here == 0 {
		return -1, false
	}
	least := c.Age(here) - c.Age(there)
	if a.ok && host != p && what != "alive" {
		least = max(least, c.Age(there))
	}
	return max(0, least.Seconds()), true
}

// Unfetched returns how many bytes of log exist that host lacks, and in how many seconds the primary has written them;
// negative if that is unknown.
func (c *Context) Unfetched(host string) (bytes int64, seconds float64) {
	a := c.Amounts(host)
	age, ok := c.WriteAge(positionIn(a.FetchNr, a.FetchOff))
	until := c.StampOf(c.Designated(), "fetch")
	if !ok || until == 0 {
		return a.FetchRest(), -1
	}
	return a.FetchRest(), max(0, (age - c.Age(until)).Seconds())
}

// longestSilence returns the longest silence of the given hosts if it is at least Window, else 0: what was complete
// then may not be complete now. known is false if a host was never heard.
func (c *Context) longestSilence(hosts ...string) (seconds float64, known bool) {
	for _, h := range hosts {
		switch k := c.Contact(h); {
		case h == c.Node:
		case !k.Heard:
			return -1, false
		case k.Silence >= c.Window:
			seconds = max(seconds, k.Silence.Seconds())
		}
	}
	return seconds, true
}

// positionIn returns an offset in log nr, whichever host has written it.
func positionIn(nr int, off int64) logfile.Position {
	return logfile.Position{Log: logfile.Name{Seq: nr}, Offset: off}
}

package status

import (
	"mars/logfile"
)

// Lag returns the age, in seconds, of the oldest write that host lacks: in its logs ("fetch"), or on its disk
// ("replay"). For "alive" it returns how much older its last heartbeat is than that of the designated primary.
func (c *Context) Lag(host, what string) (seconds float64, known bool) {
	p, a := c.Designated(), c.Amounts(host)
	if p == "" {
		return -1, false
	}
	if a.ok && host != p && what != "alive" {
		rest, nr, off := a.WorkRest(), a.ReplayNr, a.ReplayOff
		if what == "fetch" {
			rest, nr, off = a.FetchRest(), a.FetchNr, a.FetchOff
		}
		if rest == 0 {
			return c.silence(p, host)
		}
		if age, ok := c.WriteAge(positionIn(nr, off)); ok {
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

// silence returns the longest silence of the given hosts if it is at least Window, else 0: what was complete then may
// not be complete now. known is false if a host was never heard.
func (c *Context) silence(hosts ...string) (seconds float64, known bool) {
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

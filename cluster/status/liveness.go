package status

import (
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// FreshAge is a multiple of the interval between two heartbeats, which is one second. If marsd sends none for longer,
// it does not run, or hangs.
const FreshAge = 5 * time.Second

// Contact describes the liveness of marsd on a host, as seen by this node.
type Contact struct {
	Heard   bool          // there was at least one heartbeat
	Ended   bool          // it does not run: it has published its end, or the lock of its root is free
	Silence time.Duration // time since its last heartbeat

	// Missed tells why this node has not received that heartbeat when it was sent. The links of the host then show some
	// earlier state, and not necessarily its last one.
	Missed Absence
}

// Absence is a cause for which a node has not followed another one. It continues the name of the node.
type Absence string

// The causes.
const (
	WasDown   Absence = "was down"
	WasCutOff Absence = "was cut off"
)

// Contact is the only place that decides which marsd is alive. For this node the lock file decides, for others the
// silence that marsd of this node has measured. Stamps of links count only if nothing was measured: they do not advance
// while they are ahead of real time.
func (c *Context) Contact(host string) Contact {
	stamp, ok := schema.Time.Of(host).Lookup(c.Tree)
	if !ok {
		return Contact{}
	}
	alive, said := schema.Alive.Of(host).Lookup(c.Tree)
	k := Contact{Heard: true, Ended: said && !alive, Silence: max(0, c.Age(stamp))}
	m := c.measured()
	if host == c.Node {
		if m != nil {
			k.Silence = m.Age
		}
		if d := c.Daemon; d != nil && !d.Locked && k.Silence > FreshAge {
			k.Ended = true
		}
		return k
	}
	if m == nil {
		return k
	}
	switch s, silent := m.Silent[host]; {
	case !silent && m.Age <= FreshAge:
		k.Silence = min(k.Silence, FreshAge)
	case !silent:
		k.Silence = m.Age // marsd of this node has ended, and received heartbeats until then
	case s.AtLeast:
		k.Silence, k.Missed = max(k.Silence, s.For), WasDown
	case s.Relayed && c.stampsStall():
		k.Silence, k.Missed = s.For, WasCutOff
	case s.Relayed:
		k.Silence, k.Missed = min(k.Silence, s.For), WasCutOff
	default:
		k.Silence = s.For
	}
	return k
}

// stampsStall reports whether a wrong clock has put the stamps ahead of real time. A stamp then does not show an age.
func (c *Context) stampsStall() bool { return !c.Real.IsZero() && c.Now.Time().Sub(c.Real) > FreshAge }

// LostAllWith reports whether this node has lost further nodes together with host, and reaches none any more. It is then
// more likely cut off itself than the only survivor.
func (c *Context) LostAllWith(host string) bool {
	m := c.measured()
	if m == nil {
		return false
	}
	together := false
	for _, other := range symlinktree.Hosts(c.Tree) {
		if other == c.Node || other == host {
			continue
		}
		silence, isSilent := m.Silent[other]
		if !isSilent {
			return false
		}
		together = together || (silence.For-m.Silent[host].For).Abs() <= FreshAge
	}
	return together
}

// awaitsFirstContact reports whether marsd of this node has just started, and has not heard of host since. The age of
// the last heartbeat of host then includes the downtime of this node, and does not show that host is down.
func (m *Measured) awaitsFirstContact(host string) bool {
	return m != nil && m.Age <= FreshAge && m.Silent[host].AtLeast && m.Silent[host].For <= FreshAge
}

// isNew reports whether marsd of this node has only just learned of host, as after join-cluster on either of them. The
// first heartbeat of host can still be in transit.
func (c *Context) isNew(host string) bool {
	m := c.measured()
	if host == c.Node || c.Contact(host).Heard || m == nil {
		return false
	}
	justMeasured := m.Age <= FreshAge && m.Silent[host].For <= FreshAge
	return justMeasured && schema.Address.Of(host).Read(c.Tree).State == schema.Present // marsd measures only nodes with an address
}

// contactsUs reports whether host contacts this node, while this node cannot reach host. So host runs, but not at its
// address.
func (m *Measured) contactsUs(host string) bool {
	return m != nil && m.Age <= FreshAge && m.Silent[host].Calls
}

// measured returns the measurement of marsd on this node; nil if there is none, or if it is older than the last
// heartbeat.
func (c *Context) measured() *Measured {
	if c.Daemon == nil || c.Daemon.Measured == nil {
		return nil
	}
	m := c.Daemon.Measured
	own, ok := schema.Time.Of(c.Node).Lookup(c.Tree)
	if c.Daemon.Locked && ok && c.Now.Time().Sub(c.Real) < time.Second && m.Age > c.Age(own)+FreshAge {
		return nil
	}
	return m
}

// Within reports whether marsd runs, with a heartbeat within the window.
func (k Contact) Within(window time.Duration) bool { return k.Heard && !k.Ended && k.Silence < window }

// seconds returns the silence for reports; nil if there was never a heartbeat.
func (k Contact) seconds() *float64 {
	if !k.Heard {
		return nil
	}
	return wording.Seconds(k.Silence)
}

// Alive reports whether host had a heartbeat within the window of the context.
func (c *Context) Alive(host string) bool { return c.Contact(host).Within(c.Window) }

// Silent reports whether host sends no heartbeats, or is stopped. It becomes true as soon as a condition reports the
// silence, long before the last state of the host counts as outdated (Alive).
func (c *Context) Silent(host string) bool { return !c.Contact(host).Within(c.silenceLimit()) }

// DaemonRuns reports whether marsd runs on this machine.
func (c *Context) DaemonRuns() bool {
	k := c.Contact(c.Node)
	return k.Heard && !k.Ended
}

// killed reports whether marsd of this machine was killed: it has a published socket, but no heartbeat.
func (c *Context) killed(host string) bool {
	return host == c.Node && schema.Socket.Of(c.Resource(), host).Get(c.Tree) != "" && !c.Contact(host).Within(FreshAge)
}

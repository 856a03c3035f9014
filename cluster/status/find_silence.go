package status

import (
	"slices"
	"time"

	"mars/cluster/model/failover"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// nodesPerExtraSecond is the number of nodes in the cluster for which the interval between heartbeats to other nodes
// grows by one second.
const nodesPerExtraSecond = 20

// silenceLimit returns after which time without heartbeats another node is reported as unreachable.
func (c *Context) silenceLimit() time.Duration {
	return min(c.Window, FreshAge+time.Second+time.Duration(len(Hosts(c.Tree))/nodesPerExtraSecond)*time.Second)
}

// primarySilent reports that the primary is unreachable, so that its newest writes are unknown here.
func (x *finder) primarySilent() bool {
	p := x.Designated()
	if p == "" || p == x.Host {
		return false
	}
	if x.explainSilence(p) {
		return true
	}
	taker := x.successor(p)
	if taker == "" {
		return x.silentMember(p, CondPrimaryUnheard, CondPrimarySilentLast)
	}
	if names := x.Lacking(taker); names != nil {
		return x.silentMember(p, CondPrimaryUnheard, condPrimarySilentPartial, "taker", taker, "volumes", wording.Volumes(names))
	}
	return x.silentMember(p, CondPrimaryUnheard, CondPrimarySilent, "taker", taker)
}

// lostPrimaryLimit is the default limit for the silence of a primary, in seconds. It leaves monitoring half a minute
// to raise its alert within the first one.
var lostPrimaryLimit = Limit{10, 30}

// lostPrimary rates the silence of the primary while no other member serves the resource. It also reports that silence
// on a member whose own condition has hidden it.
func (x *finder) lostPrimary() {
	p := x.Designated()
	if !slices.Contains(x.Members, p) || !x.Silent(p) {
		return
	}
	awaited := x.isNew(p) || x.measured().awaitsFirstContact(p)
	if awaited || slices.ContainsFunc(x.r.ActualPrimaries, func(m string) bool { return !x.Silent(m) }) {
		return
	}
	if !slices.ContainsFunc(x.Findings, isLostPrimary) && x.syncAwaitsPrimary() {
		delete(x.reported, p) // that finding names the silence, but not the outage
	}
	x.primarySilent()
	k := x.Contact(p)
	limit := x.ResourceLimits().Silent
	if limit == DefaultLimits().Silent {
		limit = lostPrimaryLimit
		if k.Ended {
			limit.Crit = limit.Warn
		}
	}
	if m := x.measured(); !k.Heard && m != nil {
		k.Silence = m.Silent[p].For
	}
	for i, f := range x.Findings {
		if isLostPrimary(f) {
			x.Findings[i].Worse(limit.Rising(k.Silence.Seconds()))
		}
	}
	x.putOutageFirst()
}

func isLostPrimary(f Finding) bool { return f.in(lostPrimary) }

func (x *finder) syncAwaitsPrimary() bool {
	return slices.ContainsFunc(x.Findings, func(f Finding) bool { return f.Is(condSyncWaiting) })
}

// putOutageFirst moves the finding about a lost primary before those whose actions need that primary, and postpones
// these actions.
func (x *finder) putOutageFirst() {
	at := slices.IndexFunc(x.Findings, isLostPrimary)
	if at < 0 {
		return
	}
	outage := x.Findings[at]
	first := at
	for i := range x.Findings {
		f := &x.Findings[i]
		copiesPrimary := f.Action == "marsadm invalidate "+string(x.Res) && !x.Split().Found
		if !copiesPrimary && !f.Is(CondEmergency) {
			continue
		}
		if copiesPrimary {
			f.Effect += ". When " + x.Designated() + " is back, run on " + f.On + ": " + f.Action
		}
		f.Action = outage.Action
		f.On = outage.On
		first = min(first, i)
	}
	x.Findings = slices.Insert(slices.Delete(x.Findings, at, at+1), first, outage)
}

// excuseDrained turns the expected effects of a drained node that is off into explanations, which come last. After
// failover.DrainLimit they are warnings.
func (c *Context) excuseDrained(list []Finding) []Finding {
	var excused []Finding
	list = slices.DeleteFunc(list, func(f Finding) bool {
		expected := f.in(expectedInDrain) || (f.Is(condArchiveBehind) && c.ArchiveMayPause(f.About))
		if !expected {
			return false
		}
		node := c.outageOf(f)
		otherIsDrained := node != "" && node != c.Node && failover.Drained(c.Tree, node)
		if !otherIsDrained || (c.Res != "" && node == c.Designated()) {
			return false
		}
		f.Severity = Warning
		if c.MayBeOff(node) {
			f.Severity = Info
		}
		f.Problem += "; " + node + " is drained"
		excused = append(excused, f)
		return true
	})
	firstNote := len(Problems(list))
	notes := lists.Filter(excused, func(f Finding) bool { return f.Severity == Info })
	return append(slices.Insert(list, firstNote, Problems(excused)...), notes...)
}

// oldPrimarySilent reports, to the designated primary, that another actual primary is unreachable.
func (x *finder) oldPrimarySilent(other string) bool {
	if x.explainSilence(other) {
		return true
	}
	if k := x.Contact(other); !k.Within(FreshAge+time.Second) || x.checkConnection(x.Node, other).reason != "" {
		x.reported[other] = true
		x.addUnreachable(CondOldPrimarySilent, other, "age", wording.AgeText(k.Silence.Seconds())).Worse(
			x.ResourceLimits().Silent.Rising(k.Silence.Seconds()))
	}
	return x.reported[other]
}

// silentMember reports a member from which no heartbeats arrive. never and silent are the conditions for a
// member that was never heard, and for one that has become unreachable. Until the limit for silence is reached, that
// only explains the state, unless the connection has been refused for longer than a restart takes.
func (x *finder) silentMember(member string, never, silent *Condition, values ...string) bool {
	k := x.Contact(member)
	l := x.checkConnection(x.Node, member)
	limit := x.ResourceLimits().Silent.Rising(k.Silence.Seconds())
	switch {
	case k.Within(x.silenceLimit()):
		return false
	case l.running && l.reason != "":
		x.addNotConnected(x.Node, member, l).Worse(limit)
	case x.isNew(member):
		x.addUnreachable(never, member).Severity = Info
	case !k.Heard, x.measured().awaitsFirstContact(member):
		x.addUnreachable(never, member)
	default:
		f := x.addUnreachable(silent, member, append(values, "age", wording.AgeText(k.Silence.Seconds()))...)
		f.Severity = limit
		if l.broken {
			f.Worse(Warning)
		}
	}
	x.reported[member] = true
	return true
}

// addUnreachable adds a finding about an unreachable host, with the probable cause and the command that its connection
// suggests.
func (x *finder) addUnreachable(condition *Condition, host string, values ...string) *Finding {
	l := x.checkConnection(x.Node, host)
	return x.Add(condition, schema.Time.Of(host).Path, append(values, "member", host, "addr", l.addr, "reason", l.reason,
		"hint", l.hint, "command", l.command, "at", l.commandHost)...)
}

// addNotConnected adds a finding about a running host to which another one cannot connect.
func (x *finder) addNotConnected(from, to string, l connection) *Finding {
	member := to
	if to == x.Host {
		member = from
	}
	return x.Add(CondNotConnected, l.source, "member", member, "from", from, "to", to, "addr", l.addr,
		"reason", l.reason, "hint", l.hint, "command", l.command, "at", l.commandHost)
}

// explainSilence reports a wrong secret. It returns true if that, an earlier finding, or the condition of the node about
// another release tells why a member does not answer.
func (x *finder) explainSilence(host string) (explained bool) {
	differs := x.secretDiffers(host)
	return differs || x.reported[host] || x.checkConnection(x.Node, host).otherRelease
}

// secretDiffers reports that this node and a member have different cluster secrets, so that they refuse each other.
func (x *finder) secretDiffers(member string) bool {
	l := x.checkConnection(x.Node, member)
	if l.wrongSecret == "" {
		return false
	}
	if !x.reported[l.source] {
		right := member
		if l.wrongSecret == member {
			right = x.Node
		}
		x.Add(CondSecretDiffers, l.source, "member", member, "wrong", l.wrongSecret, "right", right)
		x.reported[l.source] = true
	}
	return true
}

// minOutage is how long a connection has to be interrupted before that is reported. It also counts from the start of
// the peer.
const minOutage = 2 * FreshAge

// oneWayConnection reports a reachable member if only one of the two can connect to the other.
func (x *finder) oneWayConnection(m ReplicaReport) {
	if !x.Alive(m.Host) && !m.answers {
		return
	}
	for _, way := range [][2]string{{x.Host, m.Host}, {m.Host, x.Host}} {
		if l := x.checkConnection(way[0], way[1]); l.broken {
			x.addNotConnected(way[0], way[1], l)
		}
	}
}

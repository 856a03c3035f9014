package status

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"mars/cluster/model/message"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// connection tells why one host cannot connect to another one, and what the operator can do.
type connection struct {
	broken                       bool   // interrupted for longer than a restart takes
	running                      bool   // marsd runs on the other host, even if it has published that it stops
	refused                      bool   // the machine answers, but no marsd listens
	rejected                     bool   // one of the two does not accept the key of the other
	otherRelease                 bool   // the two refuse each other's release
	wrongSecret                  string // if the cluster secrets differ: the host whose secret is wrong
	addr, reason                 string
	hint                         string // the probable cause
	command, commandHost, source string
}

// AnswersAt separates, in the message about a missing connection, the address at which the peer does answer.
const AnswersAt = "; it answers at "

// dialSteps matches what package net and its callers put before the root cause of a failed connection.
var dialSteps = input.Pattern(`^.*\bdial tcp\S*( \S+)?: (connect: )?|^hello from \S+ \(\S+\): `)

// checkConnection evaluates what host from has published about its connection to host to.
func (c *Context) checkConnection(from, to string) connection {
	source, key := message.OfNode(from), message.KeyConnection+to
	l := connection{addr: schema.Address.Of(to).Get(c.Tree), commandHost: from, source: source.Link(key)}
	host := l.addr
	if h, _, err := net.SplitHostPort(l.addr); err == nil {
		host = h
	}
	ping := "ping " + input.ShellWord(strings.Trim(host, "[]"))
	l.command = ping
	if schema.Address.Of(to).Read(c.Tree).State != schema.Present {
		l.command = "marsadm lowlevel-set-host-ip " + to + " ADDR"
		l.addr = wording.List(strings.Fields(l.addr))
		l.hint = ". Its address in the cluster cannot be read. ADDR is one that " + from + " can reach"
	}
	m := source.Get(c.Tree, key)
	if c.Contact(to).Ended {
		l.command, l.commandHost = "systemctl start marsd", to
	}
	if m.Text == "" {
		if l.command == ping {
			l.hint = pingHint(to)
		}
		return l
	}
	since := c.Since(m.Real, l.source)
	started := c.Age(c.Stamp(schema.Alive.Of(to).Path))
	l.broken = since >= minOutage && (started < 0 || started >= minOutage)
	l.reason = ": " + dialSteps().ReplaceAllString(cmp.Or(m.Reason.Arg(message.Cause), m.Text), "")
	l.rejected = slices.Contains([]message.Code{message.OtherKey, message.KeyRejected, message.NotInvited}, m.Reason.Code)
	k := c.Contact(to)
	heardSince := k.Heard && !k.Ended && k.Silence+FreshAge < since
	switch code := m.Reason.Code; {
	case code == message.WrongSecret:
		l.running, l.wrongSecret = true, from
		if c.hasClusterSecret(from, to) {
			l.wrongSecret = to
		}
	case code == message.OtherRelease:
		older := m.Reason.Arg(message.Older)
		l.running, l.otherRelease = true, true
		l.reason = ": " + to + " runs version " + m.Reason.Arg(message.Version)
		l.hint = ". Install the newer version on " + older + " first"
		l.command, l.commandHost = "systemctl restart marsd", older
	case code == message.KeyRejected:
		others := slices.DeleteFunc(slices.Clone(Hosts(c.Tree)), func(h string) bool { return h == from })
		l.running = true
		l.reason = ": " + to + " refuses the key of " + from
		l.hint = ". Run the action only if you know why " + from + " has a new key"
		l.command = "marsadm set-key " + from + " " + input.ShellWord(m.Reason.Arg(message.NodeKey))
		l.commandHost = c.OrderingHost(to, others)
	case code == message.TimedOut: // the machine answers, but no message of marsd arrives
		// The kernel of a frozen marsd accepts connections, and keeps the open ones alive. Only a heartbeat shows that it runs.
		l.running = !c.Silent(to)
		l.commandHost = from
		l.hint = timeoutHint(to)
		l.command = fullSizePing(ping)
	case code == message.OtherAddress:
		l.running = true
		l.command, l.commandHost = "marsadm lowlevel-set-host-ip "+to+" "+input.ShellWord(m.Reason.Arg(message.Addr)), from
	case heardSince, c.measured().contactsUs(to), code == message.OtherNode:
		l.running = true
		l.hint = ". " + to + " runs, but it has another address, or a firewall or NAT closes " + DataPort(l.addr) + ". " +
			"The action lists its addresses. Set one that " + from + " can reach: marsadm lowlevel-set-host-ip " + to +
			" ADDR"
		l.command, l.commandHost = "ip -brief address", to
	case code == message.Refused:
		l.refused = true
		l.hint = ". The machine at this address is on, but marsd does not run there, or a firewall refuses the port"
		l.command, l.commandHost = "systemctl start marsd", to
	default:
		l.hint = ". " + to + " is off, or the network to it is interrupted"
		if l.command == ping {
			l.hint += pingHint(to)
		}
	}
	return l
}

// pingHint tells what to conclude from a ping to an unreachable peer.
func pingHint(peer string) string {
	return ". If ping gets replies, check the firewall and marsd on " + peer
}

// timeoutHint explains why a peer accepts connections although its messages do not arrive. The kernel also accepts them
// for a frozen marsd, so only fullSizePing tells the causes apart.
func timeoutHint(peer string) string {
	return ". Small packets get through: the MTU of the network between them is smaller than that of their interfaces, " +
		"or a firewall drops packets. If the action gets answers, check whether marsd on " + peer +
		" is frozen: stopped by a signal, or short of memory"
}

// fullSizePing changes a ping command so that it sends the largest packets of an Ethernet.
func fullSizePing(ping string) string {
	return strings.Replace(ping, "ping ", "ping -M do -s 1472 ", 1)
}

// hasClusterSecret reports whether a, rather than b, has the right secret. That is the primary, or the node that is
// connected with the primary.
func (c *Context) hasClusterSecret(a, b string) bool {
	p := c.Designated()
	switch {
	case p == a || p == b:
		return p == a
	case c.Alive(p):
		return a == c.Node
	}
	return b == c.Node
}

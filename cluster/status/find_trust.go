package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/internal/admission/trust"
	"mars/cluster/internal/state/message"
	"mars/internal/format/schema"
)

// rightsFindings explains the rights of a host. Only that of this node tells of the old trust, which concerns all.
func (c *Context) rightsFindings(host string) (list []Finding) {
	t := c.Tree
	if host == c.Node && schema.Key.Of(host).Exists(t) {
		if old := trust.Unpinned(t); len(old) > 0 {
			list = append(list, c.newFinding(host, "old-trust", schema.Key.Of(old[0]).Path, "members", words(old)))
		}
	}
	if link := schema.Backup.Of(host); trust.StandingOf(t, host) == trust.Backup {
		list = append(list, c.newFinding(host, "backup-node", link.Path, "resources", words(link.Get(t))))
	}
	if link := schema.Evacuated.Of(host); link.Get(t) {
		list = append(list, c.newFinding(host, "evacuated", link.Path))
	}
	if link := schema.LastCopies.Of(host); host != c.Node && link.Exists(t) {
		list = append(list, c.newFinding(host, "last-copy-elsewhere", link.Path, "resources", words(link.Get(t))))
	}
	return list
}

// trust reports the nodes whose keys or links the host refuses, and its own key if that is refused.
func (x *finder) trust(hosts []string) {
	t, host, source, root := x.c.Tree, x.r.Host, x.source(), cmp.Or(x.c.Root, "/mars")
	others := func(but string) []string {
		return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == but })
	}
	for _, h := range hosts {
		key := schema.Key.Of(h)
		if k := key.Get(t); k.Revoked {
			if h != host && host == x.c.Node { // all nodes have that link, and one report is enough
				x.add("key-revoked", key.Path, "member", h, "host", x.c.orderingHost(host, hosts))
			} else if h == host && h == x.c.Node {
				x.add("own-key-revoked", key.Path, "key", k.Key, "root", root)
			}
			continue
		}
		link := source.Link(message.KeyConnection + h)
		switch r := source.Get(t, message.KeyConnection+h).Reason; r.Code {
		case message.OtherKey:
			x.add("key-differs", link, "member", h, "key", r.Arg(message.NodeKey), "at", x.c.orderingHost(host, others(h)))
		case message.KeyRejected:
			x.add("key-differs", link, "member", host, "key", r.Arg(message.NodeKey), "at", x.c.orderingHost(h, others(host)))
		}
		if m := source.Get(t, message.KeyLinksRefused+h); m.Text != "" {
			x.add("links-refused", source.Link(message.KeyLinksRefused+h), "member", h, "link", m.Reason.Arg(message.Path))
		}
	}
	if m := source.Get(t, message.KeyManyLinks); m.Text != "" {
		x.add("many-links", source.Link(message.KeyManyLinks), "text", m.Text, "root", root)
	}
}

// orderingHost returns the host on which an order has to be typed: host, or one of others if host is a backup node.
func (c *Context) orderingHost(host string, others []string) string {
	if trust.IsBackup(c.Tree, host) {
		if i := slices.IndexFunc(others, func(h string) bool { return trust.StandingOf(c.Tree, h) == trust.Member }); i >= 0 {
			return others[i]
		}
	}
	return host
}

// isTrustMessage reports whether finder.trust has a condition for the message with that key.
func isTrustMessage(key string) bool {
	return key == message.KeyManyLinks || strings.HasPrefix(key, message.KeyLinksRefused)
}

// protectionHolds reports that the replica stands still to protect its past.
func (x *finder) protectionHolds() bool { return x.protectionHoldsOn(x.r.Host) != nil }

// protectionHoldsOn is protectionHolds for any member. It returns the finding, or nil.
func (x *finder) protectionHoldsOn(member string) *Finding {
	source := message.Of(x.res(), member)
	m := source.Get(x.c.Tree, message.KeyProtected)
	if m.Text == "" {
		return nil
	}
	return x.add("protection-holds", source.Link(message.KeyProtected), "member", member, "cause", m.Reason.Arg(message.Cause))
}

// lastCopy reports that the host keeps a deleted resource. The links of the other members are out of date then.
func (x *finder) lastCopy() bool {
	return trust.KeepsDeleted(x.c.Tree, x.res(), x.r.Host) && x.add("last-copy", schema.LastCopy.Of(x.res(), x.r.Host).Path) != nil
}

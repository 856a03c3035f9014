package status

import (
	"cmp"
	"slices"
	"strings"

	"mars/cluster/model/buildtag"
	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
)

// findRightsNotes explains the rights of the host. Only this node tells of the old trust, which concerns all.
func findRightsNotes(x *finder) {
	if x.Host == x.Node && schema.Key.Of(x.Host).Exists(x.Tree) {
		if old := trust.Unpinned(x.Tree); len(old) > 0 {
			x.Add(condOldTrust, schema.Key.Of(old[0]).Path, "members", wording.List(old))
		}
	}
	if link := schema.Backup.Of(x.Host); trust.StandingOf(x.Tree, x.Host) == trust.Backup {
		x.Add(condBackupNode, link.Path, "resources", wording.List(link.Get(x.Tree)))
	}
}

// findRefusedNodes reports the nodes whose keys, releases or links the host refuses, and its own key if that is refused.
func findRefusedNodes(x *finder, hosts []string) {
	t := x.Tree
	host := x.Host
	source := x.Source()
	root := cmp.Or(x.Root, "/mars")
	others := func(but string) []string {
		return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == but })
	}
	for _, h := range hosts {
		key := schema.Key.Of(h)
		if k := key.Get(t); k.Revoked {
			if h != host && host == x.Node { // all nodes have that link, and one report is enough
				x.Add(condKeyRevoked, key.Path, "member", h, "host", x.OrderingHost(host, hosts))
			} else if h == host && h == x.Node {
				x.Add(condOwnKeyRevoked, key.Path, "key", k.Key, "root", root)
			}
			continue
		}
		link := source.Link(message.KeyConnection + h)
		switch r := source.Get(t, message.KeyConnection+h).Reason; r.Code {
		case message.OtherKey:
			x.Add(condKeyDiffers, link, "member", h, "key", r.Arg(message.NodeKey), "at", x.OrderingHost(host, others(h)))
		case message.OtherRelease:
			own, _ := buildtag.ReleaseOf(t, host)
			x.Add(condReleaseDiffers, link, "member", h, "version", r.Arg(message.Version), "own", own.Version,
				"older", r.Arg(message.Older))
		case message.KeyRejected:
			x.Add(condKeyDiffers, link, "member", host, "key", r.Arg(message.NodeKey), "at", x.OrderingHost(h, others(host)))
		}
		if m := source.Get(t, message.KeyLinksRefused+h); m.Text != "" {
			x.Add(condLinksRefused, source.Link(message.KeyLinksRefused+h), "member", h, "link", m.Reason.Arg(message.Path))
		}
	}
	if m := source.Get(t, message.KeyManyLinks); m.Text != "" {
		x.Add(condManyLinks, source.Link(message.KeyManyLinks), "text", m.Text, "root", root)
	}
}

// isAdmissionMessage reports whether admissionConditions has a condition for the message with that key.
func isAdmissionMessage(key string) bool {
	return key == message.KeyOldSecret || key == message.KeyManyLinks || strings.HasPrefix(key, message.KeyLinksRefused)
}

// findOldSecret reports a node that runs, and cannot remove the old cluster secret from its file.
func findOldSecret(x *finder, host string) {
	if file, cause := message.ReadOldSecret(x.Tree, host); file != "" && x.Alive(host) {
		x.Add(condOldSecretStays, message.OfNode(host).Link(message.KeyOldSecret), "member", host, "file", file,
			"cause", cause, "repair", message.OldSecretRepair)
	}
}

package rules

import (
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/change"
	"mars/cluster/model/member"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// entryOf returns the entry that a change sends to other nodes; ok is false if it sends none.
func entryOf(o change.Op) (e symlinktree.Entry, at schema.Place, ok bool) {
	e = symlinktree.Entry{Path: o.Path, Value: o.Value}
	if o.Kind == change.KindDelete {
		e.Value = symlinktree.Deleted
	}
	return e, schema.Find(o.Path), o.Kind <= change.KindDelete && symlinktree.Replicated(o.Path)
}

// otherAuthor returns the other node that has to write a link, because nodes do not take it from this one; "" if they do.
func otherAuthor(t symlinktree.Reader, node string, o change.Op) string {
	e, at, sent := entryOf(o)
	if author := trust.Author(e, at); sent && author != node && trust.CanSign(t, author) && len(trust.Unpinned(t)) == 0 {
		return author
	}
	return ""
}

// CheckAuthority refuses a batch of which other nodes would ignore a change.
func CheckAuthority(t symlinktree.Reader, node string, batch []change.Op) error {
	for _, o := range batch {
		e, at, sent := entryOf(o)
		cleansUp := e.IsDeleted() && at.Traits.Has(schema.Authored|schema.KeptWhileNeeded) // only here, which does no harm
		switch author := otherAuthor(t, node, o); {
		case author != "" && !at.Traits.Has(schema.Orderable):
			return refusal.New("run it on "+author, "only %s itself can write %s", author, o.Path)
		case !sent || cleansUp || trust.StandingOf(t, node) != trust.Backup || trust.MaySend(t, node, trust.Backup, e, at):
		case at.Host == node && at.Res != "" && !slices.Contains(schema.Backup.Of(node).Get(t), string(at.Res)):
			list := append(schema.Backup.Of(node).Get(t), string(at.Res))
			return refusal.New(fmt.Sprintf("on a member: marsadm set-backup %s %s", node, strings.Join(list, ",")),
				"the backup node %s was not given %s", node, at.Res)
		default:
			return refusal.New("run it on a member", "%s is a backup node, and other nodes do not take %s from it", node, o.Path)
		}
	}
	return nil
}

// Order is a request to another node to write links that only that node may write.
type Order struct {
	Res   symlinktree.Resource
	Host  string
	Links []schema.LinkValue
}

// OrderFor returns the request that replaces the first changes of a batch. The request has no links if this node may
// make the first change itself.
func OrderFor(t symlinktree.Reader, node string, batch []change.Op) (order Order) {
	for _, o := range batch {
		at := schema.Find(o.Path)
		needsOrder := otherAuthor(t, node, o) != "" && at.Traits.Has(schema.Orderable)
		otherRecipient := order.Links != nil && (at.Res != order.Res || at.Host != order.Host)
		if !needsOrder || otherRecipient {
			break
		}
		longer := Order{at.Res, at.Host, append(order.Links, schema.LinkValue{Path: o.Path, Value: o.Value})}
		if _, text := schema.LinkOrder.Of(at.Res, at.Host).To(longer.Links); order.Links != nil && len(text) > symlinktree.MaxNewValue {
			break
		}
		order = longer
	}
	return order
}

// CheckUnprotected refuses an action that would destroy the protected recovery window of host. what completes "HOST
// does not".
func CheckUnprotected(t symlinktree.Reader, r symlinktree.Resource, host, what string) error {
	if !member.Read(t, r, host).Has(member.Protected) {
		return nil
	}
	hint := fmt.Sprintf("on %s: marsadm set-protection %s off", host, r)
	if trust.KeepsDeleted(t, r, host) || trust.KeepsRemoved(t, r, host) { // without the protection, the replica would be deleted
		hint = fmt.Sprintf("another node has deleted this replica, and only the protection keeps it; marsadm why %s tells how to get its data", r)
	}
	return refusal.New(hint, "%s protects its recovery window of %s, so it does not %s", host, r, what)
}

// CheckMayServe refuses a host that marsd would not promote. It runs before the old primary is demoted.
func CheckMayServe(t symlinktree.Reader, r symlinktree.Resource, host string) error {
	if trust.IsBackup(t, host) {
		return refusal.New("make a member primary", "%s is a backup node, which cannot be primary", host)
	}
	return CheckUnprotected(t, r, host, "become primary")
}

// PlanDeparted deletes the status links of hosts that have left the cluster before limit, and the messages of other hosts about the
// connection with them. Only the tombstone of the address stays. marsd on such a host may have written links even after leave-cluster.
func PlanDeparted(snap *symlinktree.Snapshot, node string, limit symlinktree.Stamp) (batch []change.Op) {
	for at, e := range schema.Address.Row.In(snap.Dir(schema.AddressDir.Path)) {
		host := at.Host
		if host == node || !e.IsDeleted() || e.Stamp >= limit {
			continue
		}
		for _, dir := range snap.Dirs("") {
			own := dir == schema.HostStatusDir.Of(host).Path || dir == schema.HostDefaultsDir.Of(host).Path
			if own && len(snap.Dir(dir)) == 0 {
				batch = append(batch, change.Rmdir(dir))
			}
			for _, l := range snap.List(dir) {
				key, _, _ := message.KeyOf(l.Path)
				aboutHost := key == message.KeyConnection+host && schema.HostStatusDir.Row.Matches(dir)
				if own || aboutHost {
					batch = append(batch, change.Delete(l.Path))
				}
			}
		}
	}
	return batch
}

package peers

import (
	"errors"
	"path"
	"slices"
	"sync"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// authority decides which entries of one Batch count, by the rules of package trust. It runs before any other rule, so
// a refused entry has no effect, not even on the clock.
type authority struct {
	m        *Merger
	sender   string
	before   *symlinktree.Snapshot // the tree before the Batch
	standing trust.Standing        // of the sender
	strict   func() bool           // reports whether links need signatures

	refused  []symlinktree.Entry
	outdated []symlinktree.Entry // entries of the sender about itself, of which this node has newer ones
}

func (m *Merger) newAuthority(b MergeBatch) *authority {
	s, sender := m.tree.Snapshot(), b.From.Name()
	return &authority{
		m: m, sender: sender, before: s, standing: trust.StandingOf(s, sender),
		strict: sync.OnceValue(func() bool { return !b.Joining && len(trust.Unpinned(s)) == 0 }),
	}
}

func (a *authority) maySend(link *incoming) bool {
	return trust.MaySend(a.before, a.sender, a.standing, link.Entry, link.at)
}

// hasRules are the traits of this node's links for which a rule has to see a peer's entry, however old that entry is.
const hasRules = schema.OwnPosition | schema.ProvesLog | schema.Membership

// accepts reports whether an entry goes on to the other rules. wire is the same entry with its signature.
func (a *authority) accepts(link *incoming, wire transport.TreeEntry) bool {
	known, _ := a.before.Entry(link.Path)
	if a.maySend(link) {
		accepted, refused := a.checkAuthor(link, known, wire)
		if !refused {
			return accepted
		}
	}
	if link.Stamp >= known.Stamp && link.Entry != known {
		a.refused = append(a.refused, link.Entry)
	}
	return false
}

// checkAuthor judges an entry by its author and its signature; known is the entry of this node. An entry that is
// neither accepted nor refused is dropped without a report.
func (a *authority) checkAuthor(link *incoming, known symlinktree.Entry, wire transport.TreeEntry) (accepted, refused bool) {
	author := trust.Author(link.Entry, link.at)
	own := author == a.m.cfg.Node
	older := link.Stamp < known.Stamp
	outdated := older && !known.IsDeleted()
	switch {
	case author == "":
		if link.IsDeleted() && outdated && isStatusDir(path.Dir(link.Path), a.sender) {
			a.outdated = append(a.outdated, link.Entry)
		}
		return true, false
	case link.Stamp > a.m.tree.Clock().Limit():
		return true, false // the tree refuses it, so its signature must not be kept
	case own && link.Entry == known:
		return true, false
	case older && author != a.sender && (!own || !link.at.Traits.Has(hasRules)):
		return false, false // it would lose, so its signature is not worth the time
	case a.m.cfg.Signatures.Check(a.sender, author, wire):
		if outdated && author == a.sender {
			a.outdated = append(a.outdated, link.Entry)
		}
		return link.Entry != known, false // most entries are copies from further relays
	case link.Entry == known:
		return true, false
	case own && link.at.Res != "" && a.m.protects(link.at.Res):
		return false, true // whatever the other nodes run
	case !trust.CanSign(a.before, author) || !a.strict():
		return true, false
	}
	return false, true
}

// correct replaces links that the sender has not written, although it is their author, by the older ones that it has.
// Such links were set on this node, by hand or with a wrong stamp. Or the sender has lost the link in a power cut, and
// this node has lost its signature.
func (a *authority) correct() (err error) {
	for _, right := range a.outdated {
		wrong, _ := a.m.tree.Entry(right.Path)
		proven := a.m.cfg.Signatures.Newest(right.Path)
		current := proven == right || (right.IsDeleted() && proven.Stamp < right.Stamp) // a tombstone has no signature
		overridden := wrong.Stamp > right.Stamp && !wrong.IsDeleted()
		if overridden && current && a.strict() {
			a.m.log.Warn("a link of another node was changed here; its value is restored",
				logkey.Peer, a.sender, logkey.Path, right.Path, "wrong", wrong.Value)
			err = errors.Join(err, a.m.tree.Correct(wrong, right))
		}
	}
	return err
}

// orderedLinks returns the links of this node that a member requests with a new entry: marsadm --host cannot write
// them. They have passed the rules for entries of peers.
func (m *Merger) orderedLinks(order *incoming) (list []symlinktree.Entry) {
	r, node := order.at.Res, m.cfg.Node
	if order.at.Row != schema.LinkOrder.Row || order.at.Host != node || m.protects(r) {
		return nil
	}
	link := schema.LinkOrder.Of(r, node)
	if order.Stamp <= link.Read(m.tree).Stamp {
		return nil
	}
	for i, v := range link.Parse(order.Value).V {
		e := symlinktree.Entry{Path: v.Path, Value: v.Value, Stamp: order.Stamp + symlinktree.Stamp(i)}
		ordered := incoming{e, schema.Find(v.Path), order.from}
		if ordered.at.Res == r && m.mayBeOrdered(&ordered) && m.applyRules(&ordered) {
			list = append(list, ordered.Entry)
		}
	}
	return list
}

// mayBeOrdered reports whether a member may request a link. A volume can only keep its disk, or get that of a resource.
func (m *Merger) mayBeOrdered(link *incoming) bool {
	at, s := link.at, m.tree.Snapshot()
	if at.Row != schema.VolumeDisk.Row || at.Host != m.cfg.Node {
		return at.Traits.Has(schema.Orderable) && at.Host == m.cfg.Node
	}
	own := schema.VolumeDisk.Of(at.Res, at.Host, at.Key)
	disk := own.Parse(link.Value).V.Path
	return disk != "" && (disk == own.Get(s).Path || slices.ContainsFunc(symlinktree.Resources(s), func(r symlinktree.Resource) bool {
		return schema.Disk.Of(r, at.Host).Is(s, disk) && !m.protects(r) && !m.Unconfirmed(s, r)
	}))
}

// isStatusDir reports whether host is the author of all links in dir.
func isStatusDir(dir, host string) bool {
	row, at := schema.FindDir(dir)
	return row != nil && row.Traits.Has(schema.Authored) && at.Host == host
}

// DropUnproven removes the status links of a peer that still lack a signature after the peer has sent these
// directories. That shows that the peer does not have them. before is the tree from before that request.
func (m *Merger) DropUnproven(peer string, before *symlinktree.Snapshot, dirs []string) (err error) {
	if len(dirs) == 0 || trust.StandingOf(before, peer) < trust.Backup || len(trust.Unpinned(before)) > 0 {
		return nil
	}
	for _, dir := range dirs {
		if !isStatusDir(dir, peer) {
			continue
		}
		for _, e := range before.List(dir) {
			if now, _ := m.tree.Entry(e.Path); now == e && m.cfg.Signatures.Newest(e.Path).Stamp == 0 && !schema.Time.Row.Matches(e.Path) {
				m.log.Warn("removing a link that its node does not have", logkey.Peer, peer, logkey.Path, e.Path, logkey.Value, e.Value)
				err = errors.Join(err, m.tree.Unlink(e.Path))
			}
		}
	}
	return err
}

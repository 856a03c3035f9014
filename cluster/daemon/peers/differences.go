package peers

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"

	"mars/cluster/model/message"
	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/wait"
	"mars/symlinktree"
)

// A link that this node refuses stays in the tree of the peer, so the digests of its directory stay different. Such a
// directory is fetched again only when one side has changed it, when the keys or rights of nodes have changed, or after
// a gap in the connection.

// differences are what this node knows of the differences between its tree and that of a peer. The zero value is ready.
type differences struct {
	mu      sync.Mutex
	rights  [2][16]byte                  // digests of the directories with keys, rights and addresses
	fetched map[string][2][16]byte       // by directory: the digests of both sides after it was fetched in vain
	refused map[string]symlinktree.Entry // by directory: a link that the peer must not have
}

func (d *differences) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rights, d.fetched = [2][16]byte{}, nil
}

// dirsToFetch returns the directories that can have new links at the peer, or signatures that this node lacks. root and
// theirs are the digests of the peer.
func (d *differences) dirsToFetch(s *Set, gap bool, root [16]byte, theirs map[string][16]byte) (list []string) {
	links := s.tree.Snapshot()
	mine := links.DirDigests()
	d.mu.Lock()
	defer d.mu.Unlock()
	if rights := [2][16]byte{mine[schema.OrdersDir.Path], mine[schema.AddressDir.Path]}; gap || rights != d.rights {
		d.rights = rights
		d.fetched = nil
		list = s.signatures.DirsWithout(links)
	}
	if root == links.RootDigest() {
		return list
	}
	return append(list, slices.DeleteFunc(differing(mine, theirs), func(dir string) bool {
		known, ok := d.fetched[dir]
		return ok && known == [2][16]byte{mine[dir], theirs[dir]}
	})...)
}

// note notes the result of an exchange that has fetched these directories.
func (d *differences) note(s *Set, dirs []string, theirs map[string][16]byte, in *intake) {
	mine := s.tree.DirDigests()
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.fetched, func(dir string, _ [2][16]byte) bool { return mine[dir] == theirs[dir] })
	maps.DeleteFunc(d.refused, func(dir string, _ symlinktree.Entry) bool {
		return mine[dir] == theirs[dir] || slices.Contains(dirs, dir)
	})
	for _, e := range in.result.Refused {
		if s.isSuspect(e) && trust.StandingOf(s.tree, in.peer.name) != trust.Removed {
			d.refused = with(d.refused, path.Dir(e.Path), e)
		}
	}
	for _, dir := range dirs {
		if !in.failed && mine[dir] != theirs[dir] {
			d.fetched = with(d.fetched, dir, [2][16]byte{mine[dir], theirs[dir]})
		}
	}
}

// with sets a key of a map that can be nil.
func with[V any](m map[string]V, key string, value V) map[string]V {
	if m == nil {
		m = make(map[string]V)
	}
	m[key] = value
	return m
}

// isSuspect reports whether a refused entry points to a forgery. Not each one does: a peer may have lost the signature
// of a link, and cannot get it again while the author is down. And the last heartbeat before a change of the key is
// signed with the old key.
func (s *Set) isSuspect(e symlinktree.Entry) bool {
	author := trust.Author(e, schema.Find(e.Path))
	if schema.Time.Row.Matches(e.Path) {
		return false
	}
	return author == "" || author == s.cfg.Node || s.sendsHeartbeats(author)
}

// recheckRefused compares the trees after a pause, in which the peer can replace a wrong link by that of its author,
// or refuse the deletion of its address.
func (p *peer) recheckRefused(ctx context.Context) error {
	if wait.Sleep(ctx, p.set.cfg.RetryMax) != nil {
		return nil
	}
	_, _, err := p.exchange(ctx, false)
	return err
}

// reportRefused publishes whether the peer has links that this node refuses.
func (p *peer) reportRefused() {
	d := &p.differences
	d.mu.Lock()
	defer d.mu.Unlock()
	var m message.Message
	if len(d.refused) > 0 {
		link := d.refused[slices.Min(slices.Collect(maps.Keys(d.refused)))].Path
		m.Text = fmt.Sprintf("%s sends links that it may not write, such as %s", p.name, link)
		m.Reason = message.LinksRefused.With(message.Path, link)
	}
	p.set.messages.Set(message.KeyLinksRefused+p.name, m)
}

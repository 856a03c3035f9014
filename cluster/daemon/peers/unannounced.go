package peers

import (
	"sync"
	"time"

	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

// This file tells version 0.7 from the earlier ones. None of them names its release in its certificate. It goes with
// version 0.9, which refuses them all.

// refusalLife is how long a node stays refused before it is asked again. It may have answered before it had published
// its new release.
const refusalLife = time.Second

// unannouncedReleases finds the releases of the peers whose certificates name none. The tree of this node is not enough:
// a peer that has just changed its release has the new links only in its own tree. It is safe for concurrent use.
type unannouncedReleases struct {
	tree  *symlinktree.Tree
	fetch func(name, addr string) (statusLinks, error)

	answers sync.Map // *answer by node
}

// answer is what a peer has told.
type answer struct {
	mu       sync.Mutex      // held while it is asked, so that all its connections wait for one answer
	answered map[string]bool // by the serial of each certificate for which it was asked
	asked    time.Time
	links    statusLinks
}

// find returns the release of a peer at an address, which can be "". It asks the peer once for each certificate, and
// blocks meanwhile. A peer that has not answered is asked again when it accepts a connection. known is false if marsd
// has never run there, as far as this node can tell.
func (u *unannouncedReleases) find(c transport.Credential, addr string) (release buildtag.Release, known bool) {
	stored, _ := u.answers.LoadOrStore(c.Node, &answer{answered: map[string]bool{}})
	a := stored.(*answer)
	a.mu.Lock()
	defer a.mu.Unlock()
	release, known = u.newest(c.Node, a.links)
	answered, wasAsked := a.answered[c.Serial]
	refusalEnded := known && !release.IsCompatible() && time.Since(a.asked) > refusalLife
	asks := !wasAsked || (!answered && c.Dialed) || refusalEnded
	if addr == "" || !asks {
		return release, known
	}
	links, err := u.fetch(c.Node, addr)
	if err == nil { // otherwise the tree decides
		a.links = links
	}
	a.answered[c.Serial] = err == nil
	a.asked = time.Now()
	return u.newest(c.Node, a.links)
}

// newest returns the release of a node by its answer, or by the tree if that has a later link.
func (u *unannouncedReleases) newest(node string, answered statusLinks) (buildtag.Release, bool) {
	tag := schema.Buildtag.Of(node)
	if e, ok := answered.entry(tag.Path); ok && symlinktree.Stamp(e.Stamp) >= tag.Read(u.tree).Stamp {
		return buildtag.ReleaseOf(answered, node)
	}
	return buildtag.ReleaseOf(u.tree, node)
}

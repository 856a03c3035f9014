package admission

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// The code in auth*.go keeps strangers and impostors out of the cluster. It authenticates each peer by its node key,
// and pins the key of a node when that node joins.
//
// A full node needs the cluster secret and the key that is pinned for its name. A backup node has only its key. A new
// node joins with the token of an invitation (invitation.go), or with the secret if the cluster does not require
// tokens.

// Authenticator decides for each connection whether the peer belongs to the cluster. It implements transport.Gate. Its
// methods may be called concurrently.
type Authenticator struct {
	Node    string
	Tree    *symlinktree.Tree
	Now     func() time.Time
	Log     *slog.Logger
	Secrets func() ([]transport.Secret, error) // of the cluster, the oldest first

	redeeming sync.Mutex
}

// errTokenRequired refuses a node that has only the secret of a cluster that requires a token.
var errTokenRequired = fmt.Errorf("%w: this cluster admits only invited nodes; on a member: marsadm invite NODE", fs.ErrPermission)

// Knows reports whether the key of a node is pinned, or the node is invited.
func (g *Authenticator) Knows(c transport.Credential) bool {
	_, invited := g.invitation(c.Node)
	return invited || (schema.Key.Of(c.Node).Get(g.Tree).Key == c.Key && g.needsNoSecret(c.Node))
}

// needsNoSecret reports whether one side of a connection with peer is a backup node.
func (g *Authenticator) needsNoSecret(peer string) bool {
	return trust.IsBackup(g.Tree, peer) || trust.IsBackup(g.Tree, g.Node)
}

// Admit returns why this node does not talk to another one. A removed node is admitted, because it has to learn that.
func (g *Authenticator) Admit(c transport.Credential) error {
	s := g.Tree.Snapshot()
	pinned, inCluster := schema.Key.Of(c.Node).Get(s).Key, schema.Address.Of(c.Node).Exists(s)
	switch {
	case pinned != "" && pinned == c.Key && (c.Certified || g.needsNoSecret(c.Node)):
		return nil
	case !c.Certified && !(inCluster && pinned != "" && g.needsNoSecret(c.Node)):
		return fmt.Errorf("node %s %w", c.Node, transport.ErrSecret)
	case inCluster && pinned != "":
		return &transport.KeyError{Credential: c}
	case !inCluster && schema.TokenRequired.Get(s):
		return errTokenRequired
	}
	return nil
}

// AdmitGreeting checks a node that greets this one. Beyond the checks of Admit, it tells a machine to stop if its key
// has been replaced, or if it is a clone of a running one. pinnedRuns says that the machine with the pinned key is
// connected.
func (g *Authenticator) AdmitGreeting(c transport.Credential, in transport.Hello, pinnedRuns bool) error {
	err := g.Admit(c)
	replaced := in.KeyStamp != 0 && in.KeyStamp < int64(schema.Key.Of(c.Node).Read(g.Tree).Stamp)
	copied := in.KeyStamp == 0 && in.UUID != symlinktree.AnyUUID && pinnedRuns
	if errors.Is(err, transport.ErrKey) && (replaced || copied) {
		return fmt.Errorf("%w: another machine runs as node %s, and has the pinned key. Switch this one off, or give it a name of its own",
			transport.ErrDuplicate, c.Node)
	}
	return err
}

// HasValidKey reports whether a node has the pinned key, and that key is not revoked. It also returns true if no key is
// pinned.
func (g *Authenticator) HasValidKey(c transport.Credential) bool {
	pinned, exists := schema.Key.Of(c.Node).Lookup(g.Tree)
	return !exists || pinned == schema.NodeKey{Key: c.Key}
}

// Join pins the key of a node that enters the cluster, or returns why the node must not join. For proves, see
// transport.Hello.
func (g *Authenticator) Join(c transport.Credential, proves bool) error {
	link := schema.Key.Of(c.Node)
	switch pinned := link.Read(g.Tree); {
	case pinned.V == schema.NodeKey{Key: c.Key}:
		return nil
	case !c.Certified || schema.TokenRequired.Get(g.Tree):
		return errTokenRequired
	case proves:
		return g.pin(c.Node, c.Key)
	case pinned.State != schema.Missing:
		return g.Tree.Delete(link.Path) // an older release may make a new key at each start
	}
	return nil
}

// PinFirst pins a key for a node of the cluster that has none, because it has run an older release until now.
func (g *Authenticator) PinFirst(node, key string) error {
	if schema.Key.Of(node).Exists(g.Tree) || !schema.Address.Of(node).Exists(g.Tree) {
		return nil
	}
	return g.pin(node, key)
}

// firstStamp is older than the stamp of every link that an administrator has written.
const firstStamp = symlinktree.Stamp(1e9)

// pin sets a key with the oldest stamp that still replaces the local link. So the key loses against any decision of an
// administrator that has not reached this node yet.
func (g *Authenticator) pin(node, key string) error {
	link := schema.Key.Of(node)
	path, text := link.To(schema.NodeKey{Key: key})
	err := g.Tree.SetAt(path, text, max(firstStamp, link.Read(g.Tree).Stamp+1))
	if errors.Is(err, symlinktree.ErrStale) { // the link has just arrived from a peer
		return nil
	}
	if err == nil {
		g.Log.Info("pinned the key of a node", logkey.Peer, node, "key", key)
	}
	return err
}

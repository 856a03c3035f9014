package admission

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
	"mars/transport"
)

// invitation returns the invitation of a node, unless it has expired.
func (g *Authenticator) invitation(node string) (schema.Invitation, bool) {
	in, ok := schema.Invited.Of(g.Node, node).Lookup(g.Tree)
	return in, ok && g.Now().Before(in.Expires.Time())
}

// errToken deliberately does not tell which part of a token is wrong.
var errToken = fmt.Errorf("%w: the token is wrong, used or expired, or it was made for a node of another name", fs.ErrPermission)

// Redeem pins the key of an invited node. That node can repeat its request, because the answer can get lost, but not
// after its key was revoked or replaced.
func (g *Authenticator) Redeem(c transport.Credential, password string) (out transport.Admission, err error) {
	g.redeeming.Lock()
	defer g.redeeming.Unlock()
	in, valid := g.invitation(c.Node)
	pinned := schema.NodeKey{Key: c.Key}
	repeated := in.Key == c.Key && schema.Key.Of(c.Node).Is(g.Tree, pinned)
	unused := in.Key == "" && in.Replaces == schema.Key.Of(c.Node).Text(g.Tree)
	right := subtle.ConstantTimeCompare([]byte(in.Digest), []byte(trust.Digest(password))) == 1
	if !valid || !right || (!unused && !repeated) {
		g.Log.Warn("refused a token", logkey.Peer, c.Node)
		return out, errToken
	}
	out.Resources = in.Resources
	if !in.Backup {
		if out.Secrets, err = g.Secrets(); err != nil {
			return out, err
		}
	}
	if repeated {
		return out, nil
	}
	var links []symlinktree.Entry // the rights first, so that the node never has more
	add := func(path, value string) { links = append(links, symlinktree.Entry{Path: path, Value: value}) }
	if backup := schema.Backup.Of(c.Node); in.Backup {
		add(backup.To(in.Resources))
	} else if backup.Exists(g.Tree) {
		add(backup.Path, symlinktree.Deleted)
	}
	in.Key = c.Key
	add(schema.Invited.Of(g.Node, c.Node).To(in))
	add(schema.Key.Of(c.Node).To(pinned))
	if err := g.Tree.SetAllDurable(links...); err != nil {
		return transport.Admission{}, err
	}
	g.Log.Info("admitting the node "+c.Node, logkey.Because, "it has redeemed its token", "key", c.Key, "backup", in.Backup)
	return out, nil
}

// Present redeems a token at the member that has made it. addr is the data port of the member.
func (g *Authenticator) Present(
	ctx context.Context, id *transport.Identity, cfg transport.Config, member, addr string, token trust.Token,
) (transport.Admission, error) {
	peer := transport.NewPeer(id.WithGate(inviter{token.Key}), member, addr, cfg)
	defer peer.Close()
	got, err := peer.Redeem(ctx, token.Password)
	switch {
	case errors.Is(err, errOtherInviter):
		return got, fmt.Errorf("%s at %s has not made this token", member, addr)
	case errors.Is(err, transport.ErrSecret), errors.Is(err, fs.ErrPermission):
		return got, fmt.Errorf("%s refuses the token: it is wrong, used or expired, or was not made for a node %s", member, g.Node)
	case err != nil:
		return got, err
	}
	if len(got.Secrets) == 0 { // a backup node knows its peers only by their keys
		backup := schema.Backup.Of(g.Node)
		path, text := backup.To(got.Resources)
		if err := g.Tree.SetAt(path, text, max(firstStamp, backup.Read(g.Tree).Stamp+1)); err != nil {
			return got, err
		}
	}
	return got, g.pin(member, token.Key)
}

// inviter is a transport.Gate that admits only the node with a key.
type inviter struct{ key string }

var errOtherInviter = errors.New("another node has made the token")

func (inviter) Knows(transport.Credential) bool { return true }

func (i inviter) Admit(c transport.Credential) error {
	if c.Key != i.key {
		return errOtherInviter
	}
	return nil
}

func (inviter) Redeem(transport.Credential, string) (transport.Admission, error) {
	return transport.Admission{}, errToken
}

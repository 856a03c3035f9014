package peers

import (
	"fmt"

	"mars/cluster/daemon/admission"
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/transport"
)

// gate admits the nodes that the authenticator admits, unless their release is more than one away from this one. The
// transport asks it for each connection of this node and for each request of a peer, so it covers every route.
type gate struct {
	*admission.Authenticator
	unannounced *unannouncedReleases
}

// Admit implements transport.Gate.
func (g gate) Admit(c transport.Credential) error {
	if err := g.Authenticator.Admit(c); err != nil {
		return err
	}
	return g.admitRelease(c, "")
}

// admitRelease returns a *releaseError for a node of an incompatible release. addr is its address if the tree may lack
// that.
func (g gate) admitRelease(c transport.Credential, addr string) error {
	release := buildtag.Release{Version: c.Version, Level: buildtag.Level(c.Level)}
	known := true
	if c.Level == 0 {
		if addr == "" {
			addr = schema.Address.Of(c.Node).Get(g.Tree)
		}
		release, known = g.unannounced.find(c, addr)
	}
	if !known || release.IsCompatible() {
		return nil
	}
	return &releaseError{Node: g.Node, Peer: c.Node, Release: release}
}

// releaseError is the refusal of a peer whose release is incompatible. It is a transport.ErrRelease. Its text has the
// advice, because the commands of an old release can show nothing else.
type releaseError struct {
	Node    string // this one
	Peer    string
	Release buildtag.Release // of the peer
}

// Older returns the node that needs an upgrade.
func (e *releaseError) Older() string {
	if e.Release.Level < buildtag.Current().Level {
		return e.Peer
	}
	return e.Node
}

func (e *releaseError) Error() string {
	return fmt.Sprintf("%s runs version %s, and %s runs version %s: %v; upgrade marsd on %s",
		e.Peer, e.Release.Version, e.Node, buildtag.Current().Version, transport.ErrRelease, e.Older())
}

func (e *releaseError) Unwrap() error { return transport.ErrRelease }

package transport

import (
	"context"
	"crypto/ed25519"
	"encoding/base32"
	"fmt"
	"net/http"
)

// Credential is what the other side of a connection has proven.
type Credential struct {
	Node      string
	Key       string // its public key in base 32
	Certified bool   // it holds the cluster secret

	Level   int    // of its release; 0 up to version 0.7
	Version string // of its program, for display; "" up to version 0.7
	Serial  string // of its certificate, which each start and each change of the secret makes again
	Dialed  bool   // this node has made the connection
}

// Gate authenticates the other side of a connection by its node key. Without a Gate every holder of the cluster secret
// is admitted under any name. Its methods are called concurrently.
type Gate interface {
	// Knows reports whether a node without the cluster secret may complete the TLS handshake.
	Knows(Credential) bool
	// Admit returns why this node does not talk to the other one. A client asks for each connection, and a server for
	// each request but Hello and Redeem. Handler.Hello has to ask by itself; see CredentialOf.
	Admit(Credential) error
	// Redeem answers Peer.Redeem.
	Redeem(c Credential, password string) (Admission, error)
}

// Admission is what a node gets for its token.
type Admission struct {
	Secrets   []Secret `json:"secrets,omitempty"` // of the cluster, the oldest first; a backup node gets none
	Resources []string `json:"resources,omitempty"`
}

// keyText encodes public keys. Small letters and digits need no quotes in a shell, and never look like an option.
var keyText = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Key returns the public key of the node, as in Credential.
func (id *Identity) Key() string { return keyText.EncodeToString(id.key.Public().(ed25519.PublicKey)) }

// WithGate returns an identity whose connections g authenticates. Use changes the secrets of both identities.
func (id *Identity) WithGate(g Gate) *Identity {
	gated := *id
	gated.authenticator = g
	return &gated
}

// secretAuthenticator admits the holders of the cluster secret.
type secretAuthenticator struct{}

func (secretAuthenticator) Knows(Credential) bool  { return false }
func (secretAuthenticator) Admit(Credential) error { return nil }
func (secretAuthenticator) Redeem(Credential, string) (Admission, error) {
	return Admission{}, fmt.Errorf("%w: this node has made no invitation", ErrRefused)
}

// KeyError is the refusal of a node that has another key than the pinned one. It is an ErrKey.
type KeyError struct{ Credential }

func (e *KeyError) Error() string {
	return fmt.Sprintf("node %s %v; if its machine was installed again, on a member: marsadm set-key %s %s",
		e.Node, ErrKey, e.Node, e.Key)
}

func (e *KeyError) Unwrap() error { return ErrKey }

type credentialKey struct{}

// CredentialOf returns the credential of the peer for whose request a Handler was called with ctx.
func CredentialOf(ctx context.Context) Credential {
	if c, ok := ctx.Value(credentialKey{}).(*Credential); ok {
		return *c
	}
	return Credential{}
}

// admitted returns a handler that runs f only for a peer that the Gate admits.
func admitted(f func(*call) error) func(*call) error {
	return func(c *call) error {
		if err := c.s.id.authenticator.Admit(c.conn.credential); err != nil {
			return err
		}
		return f(c)
	}
}

type redeemRequest struct {
	Password string `json:"password"`
}

func (c *call) redeem() error {
	var in redeemRequest
	if err := c.body(maxSmallBody, &in); err != nil {
		return err
	}
	out, err := c.s.id.authenticator.Redeem(c.conn.credential, in.Password)
	if err != nil {
		return err
	}
	return c.reply(out)
}

// Redeem presents the password of an invitation. The peer then pins the key of this node.
func (p *Peer) Redeem(ctx context.Context, password string) (out Admission, err error) {
	q := request{method: http.MethodPost, path: "/v1/redeem", body: redeemRequest{password}}
	err = p.json(ctx, q, maxSmallBody, &out)
	return out, p.wrapError(ctx, Error{Op: "redeem a token"}, err)
}

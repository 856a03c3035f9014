package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
)

// Labels of the keys that are derived from the secret. Nodes with other labels cannot talk to each other.
const (
	infoGossip = "mars gossip key v1"
	infoCA     = "mars certificate authority v1"
)

// alpnNode is the prefix of an ALPN protocol name that contains the name of the client. The server uses it only to log
// the name if the client has a wrong secret.
const alpnNode = "mars-node/"

// Certificates are valid from 1970 to 9999 and checked for a fixed date, because a node with a wrong clock must still
// reach its peers. A Gate excludes nodes.
var (
	notBefore  = time.Unix(0, 0).UTC()
	notAfter   = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	verifyTime = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
)

// Identity proves the name of a node to its peers: with a key of the node, and a certificate that the cluster secret
// signs.
type Identity struct {
	node          string
	key           ed25519.PrivateKey
	current       *atomic.Pointer[credentials]
	authenticator Gate
}

// credentials are derived from the secrets of a cluster. This node presents a certificate of the first secret and
// encrypts with its key; peers may use any of the secrets.
type credentials struct {
	gossip [][]byte // keys, one for each secret
	ca     *x509.Certificate
	roots  *x509.CertPool
	cert   tls.Certificate
}

// NewIdentity derives the cluster's keys from secret and loads the node's own
// key from keyFile (PKCS #8 PEM, mode 0600), which it creates on first use.
func NewIdentity(secret Secret, node, keyFile string) (*Identity, error) {
	if err := checkName("node name", node); err != nil {
		return nil, fmt.Errorf("identity: %w", err)
	}
	if len(secret) != SecretSize {
		return nil, fmt.Errorf("identity of %s: cluster secret has %d bytes, want %d", node, len(secret), SecretSize)
	}
	key, err := loadNodeKey(keyFile)
	if err != nil {
		return nil, fmt.Errorf("identity of %s: %w", node, err)
	}
	id := &Identity{node: node, key: key, current: new(atomic.Pointer[credentials]), authenticator: secretAuthenticator{}}
	if err := id.Use(secret); err != nil {
		return nil, err
	}
	return id, nil
}

// Use replaces the secrets, also while the identity is in use. Existing connections stay. New peers may use any of the
// secrets; this node presents a certificate of the first.
func (id *Identity) Use(secrets ...Secret) error {
	c := &credentials{roots: x509.NewCertPool()}
	for i, secret := range secrets {
		if len(secret) != SecretSize {
			return fmt.Errorf("identity of %s: cluster secret has %d bytes, want %d", id.node, len(secret), SecretSize)
		}
		gossip, err := hkdf.Key(sha256.New, secret, nil, infoGossip, 32)
		if err != nil {
			return fmt.Errorf("identity of %s: %w", id.node, err)
		}
		c.gossip = append(c.gossip, gossip)
		seed, err := hkdf.Key(sha256.New, secret, nil, infoCA, ed25519.SeedSize)
		if err != nil {
			return fmt.Errorf("identity of %s: %w", id.node, err)
		}
		authority := ed25519.NewKeyFromSeed(seed)
		ca, _, err := authorityCert("MARS cluster", authority)
		if err != nil {
			return fmt.Errorf("identity of %s: %w", id.node, err)
		}
		c.roots.AddCert(ca)
		if i > 0 {
			continue
		}
		c.ca = ca
		if c.cert, err = id.certify(ca, authority); err != nil {
			return fmt.Errorf("identity of %s: %w", id.node, err)
		}
	}
	if c.ca == nil {
		return fmt.Errorf("identity of %s: no cluster secret", id.node)
	}
	id.current.Store(c)
	return nil
}

// authorityCert returns the certificate of an authority, and a pool that contains only it. It is the same on all nodes
// because Ed25519 signatures are deterministic.
func authorityCert(name string, key ed25519.PrivateKey) (*x509.Certificate, *x509.CertPool, error) {
	tmpl := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		return nil, nil, err
	}
	ca, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	return ca, roots, nil
}

// certify makes the node's certificate.
func (id *Identity) certify(ca *x509.Certificate, authority ed25519.PrivateKey) (tls.Certificate, error) {
	return signLeaf(&x509.Certificate{
		Subject:     pkix.Name{CommonName: id.node, OrganizationalUnit: []string{ownRelease()}},
		DNSNames:    []string{id.node}, // for curl and other clients that check host names
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, id.key, ca, authority)
}

// signLeaf completes tmpl with a serial number and the time of validity, and makes it the certificate of key.
func signLeaf(tmpl *x509.Certificate, key ed25519.PrivateKey, ca *x509.Certificate, authority ed25519.PrivateKey) (tls.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return tls.Certificate{}, err
	}
	tmpl.SerialNumber = serial.Add(serial, big.NewInt(2))
	tmpl.NotBefore = notBefore
	tmpl.NotAfter = notAfter
	tmpl.BasicConstraintsValid = true
	der, err := x509.CreateCertificate(rand.Reader, tmpl, ca, key.Public(), authority)
	if err != nil {
		return tls.Certificate{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// Node returns the name of the node.
func (id *Identity) Node() string { return id.node }

// GossipKey returns the AES-256 key for gossip.
func (id *Identity) GossipKey() []byte { return bytes.Clone(id.current.Load().gossip[0]) }

// gossipKeys returns all keys that peers may use for gossip.
func (id *Identity) gossipKeys() [][]byte { return id.current.Load().gossip }

// WritePEM writes ca.pem and node.pem (certificates, no key) into dir, for curl:
// see docs/internals/WIRE-PROTOCOL.md.
func (id *Identity) WritePEM(dir string) error {
	c := id.current.Load()
	for name, der := range map[string][]byte{"ca.pem": c.ca.Raw, "node.pem": c.cert.Certificate[0]} {
		b := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// ServerTLS returns the configuration of a server that accepts every node with the cluster secret, and those that the
// Gate knows. peerName returns the name of the client.
func (id *Identity) ServerTLS() *tls.Config { return id.serverTLS(nil) }

// serverTLS returns the server configuration for one connection. It stores the credential of the client, unless that
// pointer is nil.
func (id *Identity) serverTLS(client *Credential) *tls.Config {
	c := id.baseTLS()
	// VerifyConnection checks the certificate, as for clients.
	c.ClientAuth = tls.RequireAnyClientCert
	c.NextProtos = []string{"http/1.1"}
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		proven, err := id.verify(cs)
		if client != nil {
			*client = proven
		}
		return err
	}
	return c
}

// ClientTLS returns the configuration of a client that accepts only the node named peer. VerifyConnection replaces the
// standard check: it verifies the certificate first and then the exact name. So a wrong secret and a wrong node are
// different errors, and names that differ in case are different nodes.
func (id *Identity) ClientTLS(peer string) *tls.Config {
	c := id.baseTLS()
	c.ServerName = peer
	c.NextProtos = []string{"http/1.1", alpnNode + id.node}
	c.InsecureSkipVerify = true
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		server, err := id.verify(cs)
		if err != nil {
			return fmt.Errorf("node %s %w", peer, err)
		}
		if server.Node != peer {
			return fmt.Errorf("%w: want %s, found %s; check the ips/ip-%s link", ErrWrongNode, peer, server.Node, peer)
		}
		server.Dialed = true
		return id.authenticator.Admit(server)
	}
	return c
}

func (id *Identity) baseTLS() *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &id.current.Load().cert, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &id.current.Load().cert, nil },
		Time:                 func() time.Time { return verifyTime },
		// Resumed sessions would skip the certificate check. They would save little, because connections are
		// long-lived.
		SessionTicketsDisabled: true,
	}
}

// verify checks the other side's certificate.
func (id *Identity) verify(cs tls.ConnectionState) (Credential, error) {
	if len(cs.PeerCertificates) == 0 {
		return Credential{}, fmt.Errorf("%w (it sent no certificate)", ErrSecret)
	}
	leaf := cs.PeerCertificates[0]
	_, err := leaf.Verify(x509.VerifyOptions{
		Roots:       id.current.Load().roots,
		CurrentTime: verifyTime,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	c := Credential{Node: leaf.Subject.CommonName, Certified: err == nil}
	c.readRelease(leaf)
	if key, ok := leaf.PublicKey.(ed25519.PublicKey); ok {
		c.Key = keyText.EncodeToString(key)
	}
	badName := checkName("node name in the certificate", c.Node)
	var otherKey *KeyError
	switch {
	case c.Certified:
		return c, badName
	case badName == nil && c.Key != "" && id.authenticator.Knows(c):
		return c, nil
	case badName == nil && c.Key != "" && errors.As(id.authenticator.Admit(c), &otherKey):
		return c, otherKey // that node needs no secret
	case errors.As(err, &x509.UnknownAuthorityError{}):
		return c, ErrSecret // the text of err would mislead: there is only one authority
	}
	return c, fmt.Errorf("%w (%v)", ErrSecret, err)
}

// peerName returns the node name of the other side of a verified connection.
func peerName(cs *tls.ConnectionState) string {
	if cs == nil || len(cs.PeerCertificates) == 0 {
		return ""
	}
	return cs.PeerCertificates[0].Subject.CommonName
}

func loadNodeKey(path string) (ed25519.PrivateKey, error) {
	b, err := readPrivate(path, "node key")
	if errors.Is(err, fs.ErrNotExist) {
		if err := createNodeKey(path); err != nil && !errors.Is(err, fs.ErrExist) {
			return nil, fmt.Errorf("create node key: %w", err)
		}
		b, err = readPrivate(path, "node key")
	}
	if err != nil {
		return nil, err
	}
	block, rest := pem.Decode(b)
	if block == nil || block.Type != "PRIVATE KEY" || strings.TrimSpace(string(rest)) != "" {
		return nil, fmt.Errorf("node key %s is not one PEM block of type PRIVATE KEY; remove it to have a new one made", path)
	}
	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("node key %s: %w; remove it to have a new one made", path, err)
	}
	key, ok := k.(ed25519.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("node key %s is a %T, want Ed25519; remove it to have a new one made", path, k)
	}
	return key, nil
}

func createNodeKey(path string) error {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return createPrivate(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// checkName accepts valid node and resource names. It keeps path separators and control characters out of URLs, file
// names and logs.
func checkName(what, s string) error {
	if s == "" || len(s) > 63 {
		return fmt.Errorf("%s %q has %d characters, want 1 to 63", what, s, len(s))
	}
	for i, r := range s {
		letter := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z')
		digit := '0' <= r && r <= '9'
		separator := r == '_' || (r == '-' && i > 0)
		if !letter && !digit && !separator {
			return fmt.Errorf("%s %q has a bad character at %d, want letters, digits, '_' and '-'", what, s, i)
		}
	}
	return nil
}

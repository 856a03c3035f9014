package transport

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// infoNBD is the label of the key for NBD certificates. It differs from that of the nodes' certificates: a machine that
// may use a device must not be able to join the cluster.
const infoNBD = "mars nbd certificate authority v1"

// File names of the certificates that NBD clients expect in a directory (qemu's tls-creds-x509, libnbd's
// tls-certificates).
const (
	NBDCAFile   = "ca-cert.pem"
	NBDCertFile = "client-cert.pem"
	NBDKeyFile  = "client-key.pem"
)

// NBDAuthority signs the certificates of NBD servers and clients. It is the same on all nodes with the same cluster
// secret.
type NBDAuthority struct {
	key    ed25519.PrivateKey
	ca     *x509.Certificate
	roots  *x509.CertPool
	others []*x509.Certificate // certificates of other authorities that are accepted, too
}

// Admit also accepts certificates of another authority, while a cluster changes its secret.
func (a *NBDAuthority) Admit(other *NBDAuthority) {
	a.roots.AddCert(other.ca)
	a.others = append(a.others, other.ca)
}

// NewNBDAuthority derives the authority from the cluster secret.
func NewNBDAuthority(secret Secret) (*NBDAuthority, error) {
	if len(secret) != SecretSize {
		return nil, fmt.Errorf("NBD certificates: cluster secret has %d bytes, want %d", len(secret), SecretSize)
	}
	seed, err := hkdf.Key(sha256.New, secret, nil, infoNBD, ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("NBD certificates: %w", err)
	}
	a := &NBDAuthority{key: ed25519.NewKeyFromSeed(seed)}
	if a.ca, a.roots, err = authorityCert("MARS NBD clients", a.key); err != nil {
		return nil, fmt.Errorf("NBD certificates: %w", err)
	}
	return a, nil
}

// issue returns a new key with its certificate.
func (a *NBDAuthority) issue(name string, usage x509.ExtKeyUsage, hosts []string, ips []net.IP) (tls.Certificate, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	return signLeaf(&x509.Certificate{
		Subject:     pkix.Name{CommonName: name},
		DNSNames:    hosts,
		IPAddresses: ips,
		// An Ed25519 key is not for encipherment, but qemu before 10 requires this usage.
		KeyUsage:    x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment,
		ExtKeyUsage: []x509.ExtKeyUsage{usage},
	}, key, a.ca, a.key)
}

// ServerTLS returns the configuration of a server that accepts clients with a certificate of this authority. The
// server's certificate contains hosts and the address that the client has connected to, so that clients can verify it.
func (a *NBDAuthority) ServerTLS(node string, hosts ...string) *tls.Config {
	// The certificate is made for each connection, because the machine can get new addresses.
	base := nbdServerTLS(a.roots, tls.Certificate{})
	base.Time = func() time.Time { return verifyTime }
	base.Certificates = nil
	base.GetCertificate = func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		var ips []net.IP
		if t, ok := hello.Conn.LocalAddr().(*net.TCPAddr); ok {
			ips = append(ips, t.IP)
		}
		c, err := a.issue(node, x509.ExtKeyUsageServerAuth, append([]string{node}, hosts...), ips)
		return &c, err
	}
	return base
}

// nbdServerTLS returns the configuration of an NBD server with the given certificates.
func nbdServerTLS(clients *x509.CertPool, cert tls.Certificate) *tls.Config {
	return &tls.Config{
		MinVersion:             tls.VersionTLS12, // GnuTLS of old clients
		Certificates:           []tls.Certificate{cert},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              clients,
		SessionTicketsDisabled: true,
	}
}

// LoadNBDServerTLS returns the configuration of an NBD server with certificates from PEM files.
func LoadNBDServerTLS(certFile, keyFile, caFile string) (*tls.Config, error) {
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("NBD server certificate: %w", err)
	}
	b, err := os.ReadFile(caFile)
	if err != nil {
		return nil, fmt.Errorf("authority of NBD clients: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(b) {
		return nil, fmt.Errorf("authority of NBD clients: %s has no certificate in PEM form", caFile)
	}
	return nbdServerTLS(pool, cert), nil
}

// WriteClient makes a key and a certificate for the client name. It writes them and the authority's certificate into
// dir under the names that NBD clients expect. It never replaces a file.
func (a *NBDAuthority) WriteClient(dir, name string) error {
	cert, err := a.issue(name, x509.ExtKeyUsageClientAuth, nil, nil)
	if err != nil {
		return fmt.Errorf("NBD client certificate: %w", err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		return fmt.Errorf("NBD client certificate: %w", err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("NBD client certificate: %w", err)
	}
	authorities := pemBlock("CERTIFICATE", a.ca.Raw)
	for _, ca := range a.others {
		authorities = append(authorities, pemBlock("CERTIFICATE", ca.Raw)...)
	}
	for _, f := range []struct {
		name string
		text []byte
	}{{NBDKeyFile, pemBlock("PRIVATE KEY", key)}, {NBDCertFile, pemBlock("CERTIFICATE", cert.Certificate[0])}, {NBDCAFile, authorities}} {
		if err := createPrivate(filepath.Join(dir, f.name), f.text); err != nil {
			return fmt.Errorf("NBD client certificate: %w", err)
		}
	}
	return nil
}

func pemBlock(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

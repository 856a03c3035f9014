package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"mars/internal/testkit/testutil"
)

// The file of the cluster secret is created with mode 0600, never overwritten, and refused if others can read it.
func TestSecretFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	s := NewSecret()
	if err := WriteSecret(path, s); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Fatalf("mode %v, %v", st.Mode(), err)
	}
	got, err := LoadSecret(path)
	if err != nil || got.Hex() != s.Hex() {
		t.Fatalf("LoadSecret returned another secret: %v", err)
	}
	if err := WriteSecret(path, NewSecret()); !errors.Is(err, fs.ErrExist) {
		t.Errorf("second write: %v, want fs.ErrExist", err)
	}
	if got, _ := LoadSecret(path); got.Hex() != s.Hex() {
		t.Error("the second write changed the file")
	}
	if list, _ := os.ReadDir(dir); len(list) != 1 {
		t.Errorf("temporary files are left: %v", list)
	}
	for _, mode := range []fs.FileMode{0o640, 0o604, 0o660, 0o644, 0o610} {
		os.Chmod(path, mode)
		if _, err := LoadSecret(path); err == nil || !strings.Contains(err.Error(), "chmod 0600") {
			t.Errorf("mode %v: %v, want an error that names chmod 0600", mode, err)
		}
	}
	os.Chmod(path, 0o400)
	if _, err := LoadSecret(path); err != nil {
		t.Errorf("mode 0400: %v", err)
	}
	if _, err := LoadSecret(filepath.Join(dir, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing file: %v, want ErrNotExist", err)
	}
	if _, err := LoadSecret(dir); err == nil {
		t.Error("a directory was accepted")
	}
}

// The secret is the same in whatever form an editor has saved its file.
func TestSecretAsSaved(t *testing.T) {
	want := NewSecret()
	var utf16 []byte
	for _, c := range "\ufeff" + want.Hex() + "\r\n" {
		utf16 = append(utf16, byte(c), byte(c>>8))
	}
	for name, text := range map[string]string{
		"clean": want.Hex() + "\n", "byte order mark": "\ufeff" + want.Hex(), "Windows line": want.Hex() + "\r\n",
		"spaces": "  " + want.Hex() + " \n\n", "upper case": strings.ToUpper(want.Hex()), "UTF-16": string(utf16),
	} {
		path := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := LoadSecret(path); err != nil || got.Hex() != want.Hex() {
			t.Errorf("%s: same secret: %v, want true (%v)", name, got.Hex() == want.Hex(), err)
		}
	}
}

// While the secret of a cluster is being changed, nodes that show the old one and nodes that show the new one accept
// each other. After that the old secret is refused.
func TestTwoSecrets(t *testing.T) {
	before, after := NewSecret(), NewSecret()
	identity := func(node string, secrets ...Secret) *Identity {
		t.Helper()
		id, err := NewIdentity(secrets[0], node, filepath.Join(t.TempDir(), "key"))
		if err == nil {
			err = id.Use(secrets...)
		}
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	connect := func(server, client *Identity) error {
		t.Helper()
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		b, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		a, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		result := make(chan error, 2)
		s, c := tls.Server(a, server.ServerTLS()), tls.Client(b, client.ClientTLS(server.Node()))
		go func() {
			_, err := s.Write([]byte("x"))
			a.Close()
			result <- err
		}()
		go func() {
			_, err := c.Read(make([]byte, 1)) // the reply of the server, or its refusal
			b.Close()
			result <- err
		}()
		return errors.Join(<-result, <-result)
	}
	old, ready, shows, done := identity("old", before), identity("ready", before, after), identity("shows", after, before), identity("done", after)
	for _, tc := range []struct {
		a, b *Identity
		ok   bool
	}{
		{old, ready, true}, {ready, shows, true}, {shows, done, true}, {ready, ready, true},
		{old, shows, false}, {old, done, false}, {ready, done, false},
	} {
		for _, pair := range [][2]*Identity{{tc.a, tc.b}, {tc.b, tc.a}} {
			if err := connect(pair[0], pair[1]); (err == nil) != tc.ok {
				t.Errorf("%s accepts %s: %v, want success: %v", pair[0].Node(), pair[1].Node(), err, tc.ok)
			}
		}
	}
	server := ready.ServerTLS() // a TLS configuration in use changes with the identity
	if err := ready.Use(after); err != nil {
		t.Fatal(err)
	}
	if cert, err := server.GetCertificate(nil); err != nil || !bytes.Equal(cert.Certificate[0], ready.current.Load().cert.Certificate[0]) {
		t.Errorf("the server still shows its old certificate: %v", err)
	}
	if err := connect(ready, old); err == nil {
		t.Error("a node with the old secret was accepted")
	}
}

// A file can have two secrets, the oldest first. ReplaceSecrets replaces the whole file.
func TestSecretsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	a, b := NewSecret(), NewSecret()
	if err := WriteSecret(path, a); err != nil {
		t.Fatal(err)
	}
	if err := ReplaceSecrets(path, a, b); err != nil {
		t.Fatal(err)
	}
	list, err := LoadSecrets(path)
	if err != nil || len(list) != 2 || list[0].Hex() != a.Hex() || list[1].Hex() != b.Hex() {
		t.Fatalf("%d secrets, %v", len(list), err)
	}
	if newest, err := LoadSecret(path); err != nil || newest.Hex() != b.Hex() {
		t.Errorf("LoadSecret did not return the newest secret: %v", err)
	}
	if a.Mark() == b.Mark() || len(a.Mark()) != 16 || strings.Contains(a.Hex(), a.Mark()) {
		t.Errorf("marks %s and %s, want different ones of 16 digits that are no part of the secret", a.Mark(), b.Mark())
	}
	if err := os.WriteFile(path, []byte(strings.Repeat(a.Hex()+"\n", 3)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadSecrets(path); err == nil {
		t.Error("a file with three secrets was accepted")
	}
}

func TestParseSecret(t *testing.T) {
	good := strings.Repeat("0aF9", 16)
	for _, c := range []struct {
		text string
		ok   bool
	}{
		{good, true}, {" " + good + "\n", true}, {"", false}, {good[:62], false}, {good + "00", false}, {good[:63] + "x", false}, {good[:32] + "\n" + good[32:], false},
	} {
		s, err := ParseSecret(c.text)
		if (err == nil) != c.ok || (c.ok && len(s) != SecretSize) {
			t.Errorf("%q: %v, want accepted: %v", c.text, err, c.ok)
		}
		if err != nil && len(c.text) > 10 && strings.Contains(err.Error(), c.text[:8]) {
			t.Errorf("the error shows the secret: %v", err)
		}
	}
	s := testSecret(3)
	for _, text := range []string{fmt.Sprint(s), fmt.Sprintf("%v %+v %#v %s", s, s, s, s), slogText(s)} {
		if strings.Contains(text, s.Hex()[:16]) || strings.Contains(text, "3 4 5") || strings.Contains(text, "0x3, 0x4") {
			t.Errorf("a printed Secret shows its content: %s", text)
		}
	}
}

func slogText(s Secret) string {
	var l logText
	l.logger(slog.LevelInfo).Info("x", "secret", s)
	return strings.Join(l.all(), "")
}

// CheckOutside refuses paths inside the tree, also through symlinks and with "..".
func TestCheckOutside(t *testing.T) {
	dir := t.TempDir()
	root := filepath.Join(dir, "mars")
	os.Mkdir(root, 0o700)
	os.Symlink(root, filepath.Join(dir, "alias"))
	for _, c := range []struct {
		path string
		ok   bool
	}{
		{dir + "/secret", true}, {dir + "/mars-secret", true}, {root + "/../secret", true},
		{root + "/secret", false}, {root + "/a/b/secret", false}, {root, false}, {dir + "/alias/secret", false}, {dir + "/alias/x/../y/secret", false},
	} {
		if err := CheckOutside(root, c.path); (err == nil) != c.ok {
			t.Errorf("%s: %v, want accepted: %v", c.path, err, c.ok)
		}
	}
}

// These keys were computed with another implementation of HKDF (RFC 5869) and Ed25519 from the secret 00 01 02 .. 1f.
const (
	goldenGossipKey = "b87f379ce47691ad584cb40a600a928f2cbf1a63f848b8755393d1485a0e2cc7"
	goldenCAKey     = "a9ce4d285d48e12bb2aa047a8226b767dc9e726c463cb7bb8adc11bfa156c6f6"
)

// The derived keys are part of the protocol. If they changed, old and new nodes could not connect to each other.
func TestGoldenDerivedKeys(t *testing.T) {
	id := testIdentity(t, testSecret(0), "hosta")
	if got := hex.EncodeToString(id.GossipKey()); got != goldenGossipKey {
		t.Errorf("gossip key %s, want %s", got, goldenGossipKey)
	}
	if got := hex.EncodeToString(id.current.Load().ca.RawSubjectPublicKeyInfo[12:]); got != goldenCAKey {
		t.Errorf("authority key %s, want %s", got, goldenCAKey)
	}
	other := testIdentity(t, testSecret(0), "hostb")
	if string(other.current.Load().ca.Raw) != string(id.current.Load().ca.Raw) {
		t.Error("two nodes of a cluster have different authority certificates")
	}
}

// The key of a node is created once and then reused. A file that others can read, or that has no valid key, is refused.
func TestNodeKeyFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "node.key")
	a, err := NewIdentity(testSecret(0), "hosta", path)
	if err != nil {
		t.Fatal(err)
	}
	if st, _ := os.Stat(path); st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v", st.Mode())
	}
	b, err := NewIdentity(testSecret(0), "hosta", path)
	if err != nil {
		t.Fatal(err)
	}
	if string(a.current.Load().cert.Leaf.RawSubjectPublicKeyInfo) != string(b.current.Load().cert.Leaf.RawSubjectPublicKeyInfo) {
		t.Error("the key of the node changed at its second start")
	}
	os.Chmod(path, 0o644)
	if _, err := NewIdentity(testSecret(0), "hosta", path); err == nil || !strings.Contains(err.Error(), "mode 0644") {
		t.Errorf("key with mode 0644: %v, want an error that names the mode", err)
	}
	os.Chmod(path, 0o600)
	for _, text := range []string{"", "garbage", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"} {
		os.WriteFile(path, []byte(text), 0o600)
		if _, err := NewIdentity(testSecret(0), "hosta", path); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("key file with content %q: %v, want an error that names the file", text, err)
		}
	}
	for _, name := range []string{"", "a/b", "a.b", "-a", "a b", strings.Repeat("x", 64), "ä"} {
		if _, err := NewIdentity(testSecret(0), name, filepath.Join(dir, "other.key")); err == nil {
			t.Errorf("node name %q was accepted", name)
		}
	}
	if _, err := NewIdentity(testSecret(0)[:31], "a", filepath.Join(dir, "other.key")); err == nil {
		t.Error("a short secret was accepted")
	}
}

// connectAs sends a hello with the given secret and node name, to a node that is expected to be called want. It returns
// the log of the server, and the error of the client.
func connectAs(t *testing.T, secret Secret, me, want string) ([]string, error) {
	t.Helper()
	var lines logText
	cfg := testConfig()
	cfg.Log = lines.logger(slog.LevelWarn)
	w := newRealWorld(t, cfg)
	p := NewPeer(testIdentity(t, secret, me), want, w.peer.Addr(), testConfig())
	defer p.Close()
	_, err := p.Hello(t.Context(), Hello{Node: me})
	if err != nil {
		testutil.WaitFor(t, testutil.Timeout, "a line in the server's log", func() bool { return len(lines.all()) > 0 })
	}
	return lines.all(), err
}

// A connection needs the same cluster secret and the expected node name. Otherwise both sides name the reason.
func TestConnectChecksSecretAndName(t *testing.T) {
	for _, c := range []struct {
		name     string
		secret   Secret
		me, want string
		is       error
		text     []string // in the client's error
		log      []string // in the server's log
	}{
		{name: "member", secret: testSecret(1), me: "hostc", want: "hosta"},
		{name: "odd names", secret: testSecret(1), me: "X-_9-", want: "hosta"},
		{
			name: "wrong secret", secret: testSecret(2), me: "hostc", want: "hosta", is: ErrSecret,
			text: []string{"node hosta does not hold the same cluster secret", "secret files"},
			log:  []string{"node hostc does not hold the same cluster secret", "remote=127.0.0.1"},
		},
		{
			name: "wrong name", secret: testSecret(1), me: "hostc", want: "hostx", is: ErrWrongNode,
			text: []string{"want hostx, found hosta", "ips/ip-hostx"},
			log:  []string{"node hostc looks for node hostx here"},
		},
		{
			name: "wrong case", secret: testSecret(1), me: "hostc", want: "HOSTA", is: ErrWrongNode,
			text: []string{"want HOSTA, found hosta"},
		},
		{
			name: "wrong secret and name", secret: testSecret(2), me: "hostc", want: "hostx", is: ErrSecret,
			text: []string{"node hostx does not hold"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			lines, err := connectAs(t, c.secret, c.me, c.want)
			if !errors.Is(err, c.is) || (err == nil) != (c.is == nil) {
				t.Fatalf("%v, want %v", err, c.is)
			}
			for _, s := range c.text {
				if !strings.Contains(err.Error(), s) {
					t.Errorf("client's error lacks %q: %v", s, err)
				}
			}
			for _, s := range c.log {
				if !strings.Contains(strings.Join(lines, ""), s) {
					t.Errorf("server's log lacks %q: %q", s, lines)
				}
			}
		})
	}
}

// A client that does not check the server's certificate is refused by the server.
func TestServerChecksTheClient(t *testing.T) {
	var lines logText
	cfg := testConfig()
	cfg.Log = lines.logger(slog.LevelWarn)
	w := newRealWorld(t, cfg)
	evil := testIdentity(t, testSecret(9), "hostb").ClientTLS("hosta")
	evil.VerifyConnection = nil
	for name, conf := range map[string]*tls.Config{
		"foreign certificate": evil,
		"no certificate":      {InsecureSkipVerify: true},
		"old TLS":             {InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12},
	} {
		c, err := tls.Dial("tcp", w.peer.Addr(), conf)
		if err == nil {
			// In TLS 1.3 the handshake of the client ends before the server has checked its certificate.
			c.SetDeadline(time.Now().Add(5 * time.Second))
			fmt.Fprintf(c, "GET /v1/ HTTP/1.1\r\nHost: hosta\r\n\r\n")
			buf := make([]byte, 100)
			n, rerr := c.Read(buf)
			if rerr == nil {
				t.Errorf("%s: the server replied with %q, want a refusal", name, buf[:n])
			}
			c.Close()
		}
	}
	testutil.WaitFor(t, testutil.Timeout, "the refusal in the log", func() bool {
		return strings.Contains(strings.Join(lines.all(), ""), "node hostb does not hold the same cluster secret")
	})
}

// A client whose certificate the server refuses reports ErrSecret, even if it has accepted the server itself.
func TestClientReportsServerRefusal(t *testing.T) {
	w := newRealWorld(t, testConfig())
	id := testIdentity(t, testSecret(9), "hostb")
	p := NewPeer(id, "hosta", w.peer.Addr(), testConfig())
	defer p.Close()
	p.tls.VerifyConnection = func(tls.ConnectionState) error { return nil }
	if err := p.Nudge(context.Background()); !errors.Is(err, ErrSecret) {
		t.Errorf("%v, want ErrSecret", err)
	}
}

// A refusal that arrives before the request is sent closes the connection. The client reports the refusal also then.
func TestClientReportsRefusalBeforeRequest(t *testing.T) {
	w := newRealWorld(t, testConfig())
	p := NewPeer(testIdentity(t, testSecret(9), "hostb"), "hosta", w.peer.Addr(), testConfig())
	defer p.Close()
	p.tls.VerifyConnection = func(tls.ConnectionState) error { return nil }
	c, err := p.dial(t.Context(), ClassTree, p.dials)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Fatal("the server sent data, want a refusal")
	}
	c.Close()
	_, err = c.Write([]byte("GET"))
	if !errors.Is(err, net.ErrClosed) {
		t.Fatalf("write: %v, want net.ErrClosed", err)
	}
	if err := p.wrapError(t.Context(), Error{Op: "nudge"}, closeCause(c, err)); !errors.Is(err, ErrSecret) {
		t.Errorf("%v, want ErrSecret", err)
	}
}

// Any TLS client can connect with the exported files, as docs/internals/WIRE-PROTOCOL.md describes for curl: the certificates
// also pass the standard checks.
func TestExportedFiles(t *testing.T) {
	dir := t.TempDir()
	id, err := NewIdentity(testSecret(1), "hostb", filepath.Join(dir, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	if err := id.WritePEM(dir); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "node.pem"), filepath.Join(dir, "node.key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca)
	w := newRealWorld(t, testConfig())
	for name, ok := range map[string]bool{"hosta": true, "hostx": false} {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
			RootCAs: pool, Certificates: []tls.Certificate{pair}, ServerName: name,
		}}}
		resp, err := client.Get("https://" + w.peer.Addr() + "/v1/")
		if (err == nil) != ok {
			t.Errorf("connection to server name %s: %v, want success: %v", name, err, ok)
		}
		if err == nil {
			var answer struct {
				Node string `json:"node"`
				You  string `json:"you_are"`
			}
			if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Node != "hosta" || answer.You != "hostb" {
				t.Errorf("answer %+v, %v; want node hosta, you_are hostb", answer, err)
			}
			resp.Body.Close()
		}
	}
}

// Certificates are valid whatever the clocks of the nodes say.
func TestCertificateIgnoresClocks(t *testing.T) {
	id := testIdentity(t, testSecret(1), "hosta")
	leaf := id.current.Load().cert.Leaf
	if leaf.NotBefore.Year() > 1970 || leaf.NotAfter.Year() < 9999 || id.current.Load().ca.NotBefore.Year() > 1970 || id.current.Load().ca.NotAfter.Year() < 9999 {
		t.Errorf("valid from %v to %v, authority %v to %v", leaf.NotBefore, leaf.NotAfter, id.current.Load().ca.NotBefore, id.current.Load().ca.NotAfter)
	}
	// The clock in a synctest bubble starts in the year 2000, and tests there use these certificates too.
	if id.ServerTLS().Time().IsZero() || !id.ServerTLS().Time().Equal(verifyTime) {
		t.Error("certificates are checked against the real clock")
	}
}

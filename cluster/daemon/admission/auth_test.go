package admission

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"mars/cluster/model/trust"
	"mars/internal/format/schema"
	"mars/symlinktree"
	"mars/transport"
)

var right, wrong = strings.Repeat("a", 52), strings.Repeat("b", 52)

// newAuthenticator returns the Authenticator of node a in a cluster with each kind of node.
func newAuthenticator(t *testing.T) (g *Authenticator, set func(path, value string)) {
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	set = func(path, value string) {
		if err := tree.Set(path, value); err != nil {
			t.Fatal(err)
		}
	}
	for _, h := range []string{"a", "member", "backup", "old", "revoked"} {
		set(schema.Address.Of(h).To("10.0.0.1"))
	}
	for _, h := range []string{"member", "backup", "revoked", "left"} {
		set(schema.Key.Of(h).To(schema.NodeKey{Key: right, Revoked: h == "revoked" || h == "left"}))
	}
	set(schema.Address.Of("left").Path, symlinktree.Deleted)
	set(schema.Backup.Of("backup").To(nil))
	secrets := []transport.Secret{transport.NewSecret()}
	return &Authenticator{Node: "a", Tree: tree, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Secrets: func() ([]transport.Secret, error) { return secrets, nil }}, set
}

func TestAdmit(t *testing.T) {
	g, set := newAuthenticator(t)
	for _, c := range []struct {
		node, key           string
		secret, tokenNeeded bool
		want                error
	}{
		{"member", right, true, true, nil},
		{"member", wrong, true, false, transport.ErrKey},
		{"member", right, false, false, transport.ErrSecret},
		{"backup", right, false, true, nil},
		{"backup", wrong, false, false, transport.ErrKey},
		{"backup", wrong, true, false, transport.ErrKey},
		{"old", wrong, true, false, nil},
		{"old", wrong, false, false, transport.ErrSecret},
		{"revoked", wrong, true, false, transport.ErrKey},
		{"left", right, true, true, nil}, // it learns that it is out
		{"left", wrong, true, true, errTokenRequired},
		{"new", wrong, true, false, nil},
		{"new", wrong, true, true, errTokenRequired},
		{"new", right, false, false, transport.ErrSecret}, // the backup node under another name
	} {
		set(schema.TokenRequired.To(c.tokenNeeded))
		caller := transport.Credential{Node: c.node, Key: c.key, Certified: c.secret}
		if err := g.Admit(caller); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
		if !c.secret && g.Knows(caller) != (c.want == nil) {
			t.Errorf("%+v completes the handshake: %v", c, g.Knows(caller))
		}
	}
}

func TestJoinAgain(t *testing.T) {
	g, set := newAuthenticator(t)
	left := transport.Credential{Node: "left", Key: right}
	if err := g.Join(left, true); err == nil {
		t.Error("a revoked key joins without the secret")
	}
	left.Certified = true
	set(schema.TokenRequired.To(true))
	if err := g.Join(left, true); err == nil {
		t.Error("a revoked key joins without a token")
	}
	set(schema.TokenRequired.To(false))
	if err := g.Join(left, true); err != nil || !g.HasValidKey(left) {
		t.Errorf("with the secret: %v", err)
	}
}

// Only a machine whose key was pinned before the present one is told to stop.
func TestReplacedMachine(t *testing.T) {
	g, _ := newAuthenticator(t)
	pinned := int64(schema.Key.Of("member").Read(g.Tree).Stamp)
	for stamp, want := range map[int64]error{0: transport.ErrKey, pinned - 1: transport.ErrDuplicate, pinned + 1: transport.ErrKey} {
		if err := g.AdmitGreeting(transport.Credential{Node: "member", Key: wrong, Certified: true}, transport.Hello{KeyStamp: stamp}, false); !errors.Is(err, want) {
			t.Errorf("key stamp %d, pinned at %d: %v", stamp, pinned, err)
		}
	}
}

func TestRedeem(t *testing.T) {
	g, set := newAuthenticator(t)
	now := time.Now()
	g.Now = func() time.Time { return now }
	for _, node := range []string{"c", "d", "late", "member"} {
		set(schema.Invited.Of("a", node).To(schema.Invitation{
			Digest: trust.Digest("word of " + node), Expires: symlinktree.Stamp(now.Add(time.Minute).UnixNano()), Backup: node == "d",
		}))
	}
	try := func(node, key, password string, valid bool, secrets int) {
		t.Helper()
		if got, err := g.Redeem(transport.Credential{Node: node, Key: key}, password); (err == nil) != valid || len(got.Secrets) != secrets {
			t.Errorf("%s with %q: %d secrets, %v", node, password, len(got.Secrets), err)
		}
	}
	try("c", right, "", false, 0)
	try("c", right, "word of d", false, 0)
	try("new", right, "word of c", false, 0)
	try("c", right, "word of c", true, 1)
	try("c", right, "word of c", true, 1) // the answer was lost
	try("c", wrong, "word of c", false, 0)
	set(schema.Key.Of("c").To(schema.NodeKey{Key: right, Revoked: true}))
	try("c", right, "word of c", false, 0)
	try("member", wrong, "word of member", false, 0) // it has joined in another way since
	try("d", right, "word of d", true, 0)
	if !trust.IsBackup(g.Tree, "d") || trust.IsBackup(g.Tree, "c") {
		t.Error("the rights are not those of the invitations")
	}
	now = now.Add(time.Minute)
	try("late", right, "word of late", false, 0)
}

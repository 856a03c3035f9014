package peers

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"mars/cluster/daemon/admission"
	"mars/internal/sys/vfs"
	"mars/symlinktree"
	"mars/transport"
)

var testSecret = transport.NewSecret()

func identity(t *testing.T, node string) *transport.Identity {
	t.Helper()
	id, err := transport.NewIdentity(testSecret, node, filepath.Join(t.TempDir(), "key"))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// newSet returns the Set of a node "a" without resources. It has no sessions with its peers.
func newSet(t *testing.T, peers ...string) *Set {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	tree, err := symlinktree.Open(t.TempDir(), symlinktree.Options{Node: "a", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	s := New(Config{
		Node: "a", AliveWindow: time.Hour, RetryMax: time.Hour, Now: time.Now, Log: log, Transport: transport.Config{Log: log},
		Links: tree.Snapshot, CopiesFrom: func(string) bool { return false }, Wake: func() {}, Spawn: func(f func()) { f() },
	})
	signatures := admission.OpenKeys(admission.KeysConfig{Node: "a", FS: vfs.OS, Log: log, Tree: tree})
	merger := NewMerger(MergerConfig{Node: "a", Tree: tree, Log: log, Signatures: signatures, MaxLinks: 1000})
	s.Attach(tree, merger, signatures, &admission.Authenticator{Node: "a", Tree: tree, Now: time.Now, Log: log})
	s.id = identity(t, "a")
	t.Cleanup(s.Stop)
	for _, name := range peers {
		setAddress(t, s, name, "127.0.0.62:7777")
	}
	return s
}

func setAddress(t *testing.T, s *Set, name, addr string) {
	t.Helper()
	if err := s.tree.Set("ips/ip-"+name, addr); err != nil {
		t.Fatal(err)
	}
	s.Refresh(t.Context())
	if p := s.get(name); p == nil || p.addr != addr {
		t.Fatalf("%s is no peer at %s", name, addr)
	}
}

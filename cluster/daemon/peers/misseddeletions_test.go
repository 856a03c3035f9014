package peers

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"

	"mars/transport"
)

// unhelpful is a peer with a different tree that cannot read its directories.
type unhelpful struct {
	transport.Handler
	asked []string
}

func (h *unhelpful) TreeDigests(context.Context, string) (root [16]byte, dirs map[string][16]byte, epoch, seq uint64, err error) {
	return [16]byte{1}, nil, 1, 1, nil
}

func (h *unhelpful) TreeDirs(_ context.Context, _ string, dirs []string) ([]transport.TreeEntry, error) {
	h.asked = dirs
	return nil, errors.New("disk broken")
}

// A node that has refused a deletion asks the peer for that directory again until it gets an answer: the digests of the
// trees do not show a missed deletion.
func TestRefusedDeletionIsRemembered(t *testing.T) {
	t.Parallel()
	s := newSet(t)
	l, err := net.Listen("tcp", "127.0.0.42:0")
	if err != nil {
		t.Fatal(err)
	}
	h := &unhelpful{}
	srv := transport.NewServer(identity(t, "c"), h, s.cfg.Transport)
	go srv.Serve(l)
	defer srv.Close()
	p := &peer{set: s, name: "c", client: transport.NewPeer(s.id, "c", l.Addr().String(), s.cfg.Transport)}
	defer p.client.Close()

	s.merger.Recheck("c", "resource-r0")
	for range 2 {
		h.asked = nil
		if _, _, err := p.exchange(t.Context(), false); err == nil {
			t.Fatal("the exchange succeeded, but the peer cannot answer")
		}
		if !slices.Contains(h.asked, "resource-r0") {
			t.Errorf("asked for %q, want resource-r0", h.asked)
		}
	}
	if dirs, _ := s.merger.DirsToRecheck("c", false); len(dirs) != 1 || dirs[0] != "resource-r0" {
		t.Errorf("remembered directories are %q, want resource-r0", dirs)
	}
	if dirs, _ := s.merger.DirsToRecheck("c", false); len(dirs) != 0 {
		t.Errorf("a directory is returned twice: %q", dirs)
	}
}

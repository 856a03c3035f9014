package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"testing"
)

// digestFileHandler has the digest file of resource r and token "t&1".
type digestFileHandler struct {
	*fakeHandler
	file []byte
}

func (h digestFileHandler) ReadDigestFile(_ context.Context, _, resource, token string, off int64, p []byte) (int64, error) {
	if resource != "r" || token != "t&1" {
		return 0, fs.ErrNotExist
	}
	copy(p, h.file[off:])
	return int64(len(h.file)), nil
}

func TestDigestFile(t *testing.T) {
	w := newRealWorld(t, testConfig())
	if _, err := w.peer.DigestFile(t.Context(), "r", "t&1"); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("handler without digest files: %v, want ErrUnsupported", err)
	}
	if _, err := w.peer.bulk(t.Context(), Error{Resource: "r"}, "/v1/unknown/", map[string][]string{}, nil); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("request that the peer does not know: %v, want ErrUnsupported", err)
	}

	w = newRealWorld(t, testConfig())
	want := randomBytes(3, 2*digestFilePiece+17)
	w.server.h = digestFileHandler{w.h, want}
	r, err := w.peer.DigestFile(t.Context(), "r", "t&1")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d of %d bytes, or other ones: %v", len(got), len(want), err)
	}
	for token, want := range map[string]error{"other": fs.ErrNotExist, "": ErrRefused} {
		if _, err := w.peer.DigestFile(t.Context(), "r", token); !errors.Is(err, want) {
			t.Errorf("token %q: %v, want %v", token, err, want)
		}
	}
}

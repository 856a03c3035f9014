package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
)

// DigestFileReader is a Handler that also serves the digest files of a scrub. Without it such requests fail with
// errors.ErrUnsupported.
type DigestFileReader interface {
	// ReadDigestFile fills p, which can be empty, from the complete digest file of a resource and token. It returns the
	// length of the file. fs.ErrNotExist: this node has no such file.
	ReadDigestFile(ctx context.Context, peer, resource, token string, off int64, p []byte) (length int64, err error)
}

// digestFilePiece is how many bytes of a digest file a client requests at a time.
const digestFilePiece = 1 << 20

// digestFile replies with a piece of a digest file. The offset of the position is the length of the file.
func (c *call) digestFile() error {
	resource, err := c.resource()
	if err != nil {
		return err
	}
	off, offErr := c.length("offset")
	length, lengthErr := c.length("length")
	if err := errors.Join(offErr, lengthErr); err != nil {
		return err
	}
	token := c.r.URL.Query().Get("token")
	if off > maxOffset || length > MaxRange || token == "" {
		return fmt.Errorf("%w: %d bytes at %d of the digest file with token %q", ErrRefused, length, off, token)
	}
	h, ok := c.s.h.(DigestFileReader)
	if !ok {
		return fmt.Errorf("this node does not serve digest files: %w", errors.ErrUnsupported)
	}
	data := make([]byte, length)
	return c.bulk(off, func(ctx context.Context) ([]byte, Position, error) {
		size, err := h.ReadDigestFile(ctx, c.peer, resource, token, off, data)
		return data, Position{Offset: size}, err
	})
}

// DigestFile returns a reader of the digest file that the peer has for a resource and token. The reader requests the
// file in pieces until ctx ends, holds no connection between them, and can go on after an error. The error is
// fs.ErrNotExist if the peer has no such file.
func (p *Peer) DigestFile(ctx context.Context, resource, token string) (io.Reader, error) {
	r := &digestFileReader{ctx: ctx, peer: p, resource: resource, token: token}
	var err error
	if r.length, err = r.request(nil); err != nil {
		return nil, err
	}
	return r, nil
}

// digestFileReader reads a digest file of a peer.
type digestFileReader struct {
	ctx             context.Context
	peer            *Peer
	resource, token string
	length          int64  // of the file
	off             int64  // of the next piece
	piece           []byte // the unread part of the last piece
}

// request fills b with the next piece, and returns the length of the file.
func (r *digestFileReader) request(b []byte) (length int64, err error) {
	q := url.Values{"token": {r.token}, "offset": {strconv.FormatInt(r.off, 10)}, "length": {strconv.Itoa(len(b))}}
	pos, err := r.peer.bulk(r.ctx, Error{Op: "fetch the digest file", Resource: r.resource, Offset: r.off}, "/v1/verify/", q, b)
	return pos.Offset, err
}

func (r *digestFileReader) Read(b []byte) (int, error) {
	if len(r.piece) == 0 {
		if r.off >= r.length {
			return 0, io.EOF
		}
		piece := make([]byte, min(digestFilePiece, r.length-r.off))
		if _, err := r.request(piece); err != nil {
			return 0, err
		}
		r.piece, r.off = piece, r.off+int64(len(piece))
	}
	n := copy(b, r.piece)
	r.piece = r.piece[n:]
	return n, nil
}

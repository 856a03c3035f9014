package job

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"syscall"
)

// The code in feed*.go carries the content of an incomplete resource from marsadm to the marsd of its node. So a
// restore needs no device, and marsd gets neither the key nor the credentials. docs/internals/WIRE-PROTOCOL.md
// describes the frames.
//
// # Guarantees
//
//   - Requests are carried out in their order. Serve returns nil only if it has carried out all of them up to End.
//   - A connection with another token or version changes nothing.
//
// # Non-guarantees
//
//   - A write has no answer. After an error the connection ends, and only the caller of Serve knows the cause.

// maxFeedData is the length of the longest read or write in one frame.
const maxFeedData = 1 << 20

// ErrFeedBroken means that the other side has ended the connection.
var ErrFeedBroken = errors.New("the connection between marsadm and marsd has ended")

// frame is a request. The name of its volume follows, and then the data of a write.
type frame struct {
	Kind, NameLen byte
	Off, Len      int64
}

// The kinds of frames.
const (
	kindWrite    = 'd'
	kindZeroes   = 'z'
	kindRead     = 'r' // the answer is the data
	kindProgress = 'p' // Off of Len bytes are done
	kindEnd      = 'e'
)

func greeting(token string) string { return "mars-feed 1 " + token + "\n" }

// FeedTarget has the volumes that get the content. Its methods can block, and have to check their range. An error ends Serve.
type FeedTarget interface {
	Read(volume string, p []byte, off int64) error
	Write(volume string, p []byte, off int64) error
	Zero(volume string, off, length int64) error
	Progress(done, total int64) error
}

// GreetsAsFeed reads the beginning of a connection, and reports whether the client has the token.
func GreetsAsFeed(conn io.Reader, token string) bool {
	got := make([]byte, len(greeting(token)))
	_, err := io.ReadFull(conn, got)
	return err == nil && string(got) == greeting(token)
}

// ServeFeed carries out the requests that follow the greeting.
func ServeFeed(conn io.ReadWriter, t FeedTarget) (err error) {
	in, buf := bufio.NewReader(conn), make([]byte, maxFeedData)
	receive := func(p []byte) bool { _, err := io.ReadFull(in, p); return err == nil }
	for err == nil {
		var f frame
		if binary.Read(in, binary.BigEndian, &f) != nil || !receive(buf[:f.NameLen]) {
			return ErrFeedBroken
		}
		switch volume, fits := string(buf[:f.NameLen]), f.Len >= 0 && f.Len <= maxFeedData; {
		case f.Kind == kindEnd:
			return nil
		case f.Kind == kindProgress:
			err = t.Progress(f.Off, f.Len)
		case f.Kind == kindZeroes:
			err = t.Zero(volume, f.Off, f.Len)
		case f.Kind == kindWrite && fits:
			if !receive(buf[:f.Len]) {
				return ErrFeedBroken
			}
			err = t.Write(volume, buf[:f.Len], f.Off)
		case f.Kind == kindRead && fits:
			if err = t.Read(volume, buf[:f.Len], f.Off); err == nil {
				_, err = conn.Write(buf[:f.Len])
			}
		default:
			err = fmt.Errorf("%w: frame %q of %d bytes", syscall.EPROTO, f.Kind, f.Len)
		}
	}
	return err
}

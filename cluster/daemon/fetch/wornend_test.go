package fetch

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"mars/cluster/plan"
	"mars/internal/storage/badblocks"
	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
	"mars/logfile"
	"mars/transport"
)

// wornFS has bad blocks in each file. As below the page cache, only a write of a whole block repairs that.
type wornFS struct {
	vfs.FS
	bad   extent.Ranges
	errno syscall.Errno
}

func (w *wornFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := w.FS.OpenFile(name, flag, perm)
	return wornFile{f, w}, err
}

type wornFile struct {
	vfs.File
	fs *wornFS
}

func (f wornFile) ReadAt(p []byte, off int64) (int, error) {
	if f.fs.bad.Overlaps(extent.Range{Off: off, Len: int64(len(p))}) {
		return 0, f.fs.errno
	}
	return f.File.ReadAt(p, off)
}

func (f wornFile) WriteAt(p []byte, off int64) (int, error) {
	span := extent.Range{Off: off, Len: int64(len(p))}
	rest := f.fs.bad.Subtract(extent.Ranges{span})
	if rest.Overlaps(badblocks.Blocks(span)) {
		return 0, f.fs.errno
	}
	f.fs.bad = rest
	return f.File.WriteAt(p, off)
}

// continueCopy passes a source in small pieces to a copy, as a subscription does.
func continueCopy(j *overlap, source []byte) error {
	for piece := range badblocks.Aligned(extent.Between(j.startAt(j.have), int64(len(source))), 3000) {
		off, rest, err := j.skipKnown(piece.Off, source[piece.Off:piece.End()])
		if err == nil {
			err = j.chain.AppendRaw(j.log, off, rest)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Bad sectors at the end of a copy get the bytes of the source, but only if that has the same log.
func TestBadSectorAtEndOfCopy(t *testing.T) {
	for what, c := range map[string]struct {
		length, badFrom int64
		errno           syscall.Errno
		otherLog        bool
		want            error
	}{
		"last trailer":       {length: 100_000, badFrom: 99_999, errno: syscall.EIO},
		"all of the overlap": {length: 100_000, badFrom: 90_000, errno: syscall.EBADE},
		"short log":          {length: 5000, badFrom: 4999, errno: syscall.EIO},
		"other log":          {length: 100_000, badFrom: 90_000, errno: syscall.EIO, otherLog: true, want: errOtherLog},
		"only data is equal": {length: 100_000, badFrom: 50_000, errno: syscall.EIO, want: syscall.EIO},
		"nothing is read":    {length: 3000, errno: syscall.EIO, want: syscall.EIO},
	} {
		t.Run(what, func(t *testing.T) {
			source := bytes.Repeat([]byte("records"), 16_000)
			bad := badblocks.Blocks(extent.Between(c.badFrom, c.length))
			mine := slices.Clone(source[:c.length])
			clear(mine[bad.Off:])
			if c.otherLog {
				clear(mine[70_000:70_004])
			}
			name := logfile.Name{Seq: 2, Host: "a"}
			path := filepath.Join(t.TempDir(), name.String())
			if err := os.WriteFile(path, mine, 0o600); err != nil {
				t.Fatal(err)
			}
			chain, err := logfile.OpenChain(&wornFS{vfs.OS, extent.Ranges{bad}, c.errno}, filepath.Dir(path))
			if err != nil {
				t.Fatal(err)
			}
			defer chain.Close()
			if err := continueCopy(&overlap{chain: chain, log: name, have: c.length}, source); !errors.Is(err, c.want) {
				t.Fatalf("the fetch ends with %v, want %v", err, c.want)
			}
			want := source
			if c.want != nil {
				want = mine
			}
			if got, err := os.ReadFile(path); !bytes.Equal(got, want) {
				t.Errorf("the %d bytes of the copy are not the %d expected ones: %v", len(got), len(want), err)
			}
		})
	}
}

func TestBadSectorAtSourceIsNamed(t *testing.T) {
	f := &Fetcher{Copies: &Copies{node: "b", res: "r0"}}
	for err, want := range map[error]bool{
		&transport.RemoteError{Code: "io-error"}: true,
		&transport.RemoteError{Code: "failed"}:   false,
		syscall.EIO:                              false,
	} {
		text := f.describeFailure(plan.FetchFact{Peer: "a"}, err)
		if strings.Contains(text, "the disk of the logs on a") != want {
			t.Errorf("%#v is reported as %q", err, text)
		}
	}
}

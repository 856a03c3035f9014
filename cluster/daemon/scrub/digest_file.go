package scrub

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"mars/internal/sys/vfs"
	"mars/logfile"
)

// Summary describes a complete digest file.
type Summary struct {
	At         logfile.Position // of the snapshot
	Size       int64            // of the snapshot, in bytes
	Unreadable int64            // bytes of the chunks that the disk could not read
	// Digest has 32 hexadecimal digits. Those of two members are equal if both have read the same content at the same
	// position, with the same token and ranges. With unreadable chunks it equals no other.
	Digest string
}

func summarize(h header, t trailer) Summary {
	return Summary{At: h.at, Size: h.size, Unreadable: t.unreadable, Digest: hex.EncodeToString(t.digest[:])}
}

// derive returns a digest of a text. Each purpose gives another one.
func derive(purpose, text string) sum {
	long := sha256.Sum256([]byte("mars verify " + purpose + "\x00" + text))
	return sum(long[:])
}

// readAt fills p from a digest file and returns the length of the file, as transport.DigestFileReader requires. The
// error is fs.ErrNotExist unless the file is complete and has this token.
func readAt(fsys vfs.FS, file, token string, p []byte, off int64) (length int64, err error) {
	f, err := openComplete(fsys, file, token)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if n, err := f.ReadAt(p, off); n < len(p) {
		return 0, fmt.Errorf("read %d bytes at %d of %s: %w", len(p), off, file, err)
	}
	return f.length, nil
}

// completeFile is an open digest file that has its trailer.
type completeFile struct {
	vfs.File
	header  header
	trailer trailer
	length  int64
}

// openComplete opens a digest file. The error is fs.ErrNotExist unless the file is complete and has this token.
func openComplete(fsys vfs.FS, file, token string) (_ *completeFile, err error) {
	f := &completeFile{}
	if f.File, err = fsys.OpenFile(file, os.O_RDONLY, 0); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			f.Close()
		}
	}()
	other := fmt.Errorf("%s is incomplete, or belongs to another scrub: %w", file, fs.ErrNotExist)
	if f.length, err = f.Size(); err != nil {
		return nil, err
	} else if f.length < headerSize+trailerSize {
		return nil, other
	}
	var first [headerSize]byte
	var last [trailerSize]byte
	if n, err := f.ReadAt(first[:], 0); n < len(first) {
		return nil, err
	}
	if n, err := f.ReadAt(last[:], f.length-trailerSize); n < len(last) {
		return nil, err
	}
	if f.header, err = decodeHeader(first[:]); err != nil || f.header.token != derive("token", token) {
		return nil, other
	}
	var ok bool
	if f.trailer, ok = decodeTrailer(last[:], f.header.seed()); !ok {
		return nil, other
	}
	return f, nil
}

// fileWriter appends the entries of a scan to its digest file.
type fileWriter struct {
	header
	file       vfs.File
	total      hash.Hash // of the header and all entries
	unreadable int64     // bytes
	pending    []entry   // not yet in a frame

	scanned int64 // device offset up to which entries have been added
	framed  int64 // device offset up to which they are in frames
	end     int64 // length of the file
	durable int64 // length of the file at the last sync
}

// openWriter continues a file that has header h after its last intact frame, and replaces any other.
func openWriter(fsys vfs.FS, file string, h header) (*fileWriter, error) {
	dir := filepath.Dir(file)
	if err := fsys.Mkdir(dir, 0o700); err == nil {
		if err := fsys.SyncDir(filepath.Dir(dir)); err != nil {
			return nil, err
		}
	} else if !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	f, err := fsys.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	w := &fileWriter{header: h, file: f, total: sha256.New()}
	w.total.Write(h.encode())
	if err = w.resume(); err == nil {
		err = fsys.SyncDir(dir)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return w, nil
}

// resume reads the intact frames of the file, and cuts off the rest.
func (w *fileWriter) resume() error {
	r, err := newFrameReader(io.NewSectionReader(w.file, 0, maxSize))
	for err == nil && r.header == w.header && !r.complete() {
		var entries []entry
		if entries, err = r.next(); err == nil {
			w.count(entries)
			w.scanned = r.done
			w.framed = r.done
			w.end = r.read
			w.durable = r.read
		}
	}
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	if err := w.file.Truncate(w.end); err != nil || w.end > 0 {
		return err
	}
	return w.write(w.encode())
}

// count includes entries in the summary.
func (w *fileWriter) count(entries []entry) {
	var buf [entrySize]byte
	for _, e := range entries {
		w.total.Write(e.appendTo(buf[:0]))
		if e.unreadable {
			w.unreadable += w.length(e.off)
		}
	}
}

// add takes the entries of all chunks up to device offset end.
func (w *fileWriter) add(entries []entry, end int64) error {
	if len(w.pending)+len(entries) > maxFrameEntries {
		if err := w.writeFrame(); err != nil {
			return err
		}
	}
	w.count(entries)
	w.pending, w.scanned = append(w.pending, entries...), end
	return nil
}

func (w *fileWriter) writeFrame() error {
	if w.scanned == w.framed {
		return nil
	}
	err := w.write(encodeFrame(w.pending, w.scanned, w.seed()))
	if err == nil {
		w.pending, w.framed = w.pending[:0], w.scanned
	}
	return err
}

func (w *fileWriter) write(b []byte) error {
	_, err := w.file.WriteAt(b, w.end)
	if err == nil {
		w.end += int64(len(b))
	}
	return err
}

// sync makes the file durable up to device offset scanned. After an error the writer can only be closed.
func (w *fileWriter) sync() error {
	if err := w.writeFrame(); err != nil {
		return err
	}
	if err := w.file.Datasync(); err != nil {
		// The page cache may still show the lost frames, and the next scan would take them for durable.
		return errors.Join(err, w.file.Truncate(w.durable))
	}
	w.durable = w.end
	return nil
}

// finish appends the trailer. All frames are durable, so a file with a trailer is complete also after a power cut.
func (w *fileWriter) finish() (Summary, error) {
	t := trailer{unreadable: w.unreadable, digest: sum(w.total.Sum(nil))}
	if t.unreadable > 0 {
		rand.Read(t.digest[:]) // members that cannot read the same chunk are not proven equal
	}
	if err := w.write(t.encode(w.seed())); err != nil {
		return Summary{}, err
	}
	return summarize(w.header, t), w.sync()
}

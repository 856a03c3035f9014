package scrubsums

import (
	"errors"
	"io"
	"os"

	"mars/internal/storage/extent"
	"mars/internal/sys/vfs"
)

// minRun is the number of equal sums in a row that get a frame of their own.
const minRun = frameSums / 2

// Writer appends sums to a table. It writes nothing after its first error, which Close returns.
type Writer struct {
	header
	file   vfs.File
	length int64 // of the file
	err    error

	framed int64 // number of the chunks that the file has
	mixed  []Sum // of the chunks after these
	run    int64 // number of the chunks after those, which all have runSum
	runSum Sum
}

// openWriter continues a table that has header h after its last intact frame, and replaces any other. flag is added to
// those of OpenFile.
func openWriter(fsys vfs.FS, path string, flag int, h header) *Writer {
	file, err := fsys.OpenFile(path, os.O_RDWR|os.O_CREATE|flag, 0o600)
	if err != nil {
		return &Writer{header: h, err: err}
	}
	w := &Writer{header: h, file: file}
	if old := readerOf(file); old != nil && old.header == h {
		for old.next() {
			w.framed = old.current.end
			w.length = old.read
		}
	}
	w.err = file.Truncate(w.length)
	if w.length == 0 {
		w.write(h.encode())
	}
	return w
}

func readerOf(file vfs.File) *Reader { return NewReader(io.NewSectionReader(file, 0, maxSize)) }

// Key returns that of the sums.
func (w *Writer) Key() Key { return w.key }

// Add gives each chunk of a range the same sum. It ignores chunks that the table has, and skipped ones are Unknown.
func (w *Writer) Add(chunks extent.Range, sum Sum) {
	first, end := w.indexes(chunks)
	w.extend(first, Unknown)
	w.extend(end, sum)
}

// extend adds the missing chunks before an index.
func (w *Writer) extend(end int64, sum Sum) {
	missing := end - w.framed - int64(len(w.mixed)) - w.run
	if missing <= 0 {
		return
	}
	if sum != w.runSum {
		w.endRun()
		w.runSum = sum
	}
	w.run += missing
}

func (w *Writer) endRun() {
	if w.run >= minRun {
		w.writeMixed()
		w.writeFrame(w.run, []Sum{w.runSum})
		w.run = 0
	}
	for ; w.run > 0; w.run-- {
		w.mixed = append(w.mixed, w.runSum)
		if len(w.mixed) == frameSums {
			w.writeMixed()
		}
	}
}

func (w *Writer) writeMixed() {
	if len(w.mixed) > 0 {
		w.writeFrame(int64(len(w.mixed)), w.mixed)
		w.mixed = w.mixed[:0]
	}
}

func (w *Writer) writeFrame(chunks int64, sums []Sum) {
	w.write(frame{w.framed, w.framed + chunks, sums}.encode(w.header))
	w.framed += chunks
}

func (w *Writer) write(b []byte) {
	if w.err == nil {
		_, w.err = w.file.WriteAt(b, w.length)
		w.length += int64(len(b))
	}
}

// Sync makes the sums durable that were added so far.
func (w *Writer) Sync() {
	w.endRun()
	w.writeMixed()
	if w.err == nil {
		w.err = w.file.Datasync()
	}
}

// Close syncs and closes the file.
func (w *Writer) Close() error {
	if w.file == nil {
		return w.err
	}
	w.Sync()
	return errors.Join(w.err, w.file.Close())
}

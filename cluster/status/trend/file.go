package trend

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/vfs"
)

// limit is the maximum size of a file in bytes. 10 busy resources need a quarter of it for a week.
const limit = 4 << 20

// keepalive is the longest time between two frames. A reader takes a longer pause as a time in which marsd did not
// record.
const keepalive = 5 * time.Minute

// file is the path of the file of a node below its root.
func file(root, node string) string {
	return filepath.Join(root, schema.TrendFile.Of(node).Path)
}

// Read reads the file of a node. It is no error if the file is missing, damaged or of another format: the result has
// what can be read.
func Read(fsys vfs.FS, root, node string) (*Trend, error) {
	b, err := readFile(fsys, file(root, node))
	if err != nil {
		return &Trend{}, err
	}
	t, _, _ := parse(b)
	return t, nil
}

// Reader reads the file of a node repeatedly and parses it only after a change. Use it from one goroutine at a time.
type Reader struct {
	FS         vfs.FS
	Root, Node string

	size int64 // size of the file when last was parsed: the file grows with each step, or is replaced by one of at most half the limit
	last *Trend
}

// Read does the same as the function Read.
func (r *Reader) Read() (*Trend, error) {
	st, err := r.FS.Lstat(file(r.Root, r.Node))
	if err == nil && r.last != nil && st.Size() == r.size {
		return r.last, nil
	}
	b, err := readFile(r.FS, file(r.Root, r.Node))
	if err != nil {
		return &Trend{}, err
	}
	r.size = int64(len(b))
	r.last, _, _ = parse(b)
	return r.last, nil
}

func readFile(fsys vfs.FS, name string) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, name, 2*limit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

func parse(b []byte) (t *Trend, sound int, order []Series) {
	t = &Trend{series: make(map[Series]curve)}
	sound, order = decode(b, func(f frame) {
		t.until = max(t.until, f.at)
		for s, p := range f.points {
			t.series[s] = append(t.series[s], p)
		}
		t.events = append(t.events, f.events...)
	})
	return t, sound, order
}

// last returns the newest point of each series.
func (t *Trend) last() map[Series]point {
	last := make(map[Series]point, len(t.series))
	for s, c := range t.series {
		last[s] = c[len(c)-1]
	}
	return last
}

// Writer appends to the file of a node. It is for one goroutine.
type Writer struct {
	fsys  vfs.FS
	name  string
	limit int64
	file  vfs.File
	size  int64
	enc   encoder
	last  map[Series]point // the newest point of each series in the file
	until int64
}

// Open opens the file of a node for writing and returns its content. The time between its last step and now is recorded
// as unknown.
func Open(fsys vfs.FS, root, node string) (*Writer, *Trend, error) {
	return open(fsys, file(root, node), limit)
}

func open(fsys vfs.FS, name string, limit int64) (*Writer, *Trend, error) {
	if err := fsys.Mkdir(filepath.Dir(name), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, nil, err
	}
	b, err := readFile(fsys, name)
	if err != nil {
		return nil, nil, err
	}
	t, sound, order := parse(b)
	w := &Writer{fsys: fsys, name: name, limit: limit, last: t.last(), until: t.until}
	if w.file, err = fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, nil, err
	}
	if err := w.begin(sound, order); err != nil {
		return nil, nil, errors.Join(err, w.file.Close())
	}
	gap := make(map[Series]point)
	for s, p := range w.last {
		if p.known {
			gap[s] = point{at: t.until + int64(Step/time.Second)}
		}
	}
	if len(gap) > 0 {
		err = w.write(frame{at: t.until + int64(Step/time.Second), points: gap})
	}
	if err != nil {
		return nil, nil, errors.Join(err, w.file.Close())
	}
	return w, t, nil
}

// begin continues after the valid part of the file, or creates a new one.
func (w *Writer) begin(sound int, order []Series) error {
	w.enc = encoder{numbers: make(map[Series]uint64, len(order))}
	for i, s := range order {
		w.enc.numbers[s] = uint64(i)
	}
	w.size = int64(sound)
	if sound > 0 {
		return w.file.Truncate(w.size)
	}
	if err := w.file.Truncate(0); err != nil {
		return err
	}
	n, err := w.file.WriteAt([]byte(header), 0)
	w.size = int64(n)
	return err
}

// Append writes one step. Series that are missing in samples have not changed. Unchanged values are not written again.
func (w *Writer) Append(now time.Time, samples map[Series]Sample, events []Event) error {
	at := now.Unix()
	if at < w.until-int64(keepalive/time.Second) { // the clock was ahead and was set back
		if err := w.rewrite(at); err != nil {
			return err
		}
	}
	f := frame{at: max(at, w.until), points: make(map[Series]point), events: events}
	for s, sample := range samples {
		p := newPoint(sample)
		p.at = f.at
		if was := w.last[s]; was.known != p.known || was.v != p.v {
			f.points[s] = p
		}
	}
	if len(f.points) == 0 && len(events) == 0 && f.at < w.until+int64(keepalive/time.Second) {
		return nil
	}
	if err := w.write(f); err != nil {
		return err
	}
	if w.size > w.limit {
		return w.rewrite(f.at)
	}
	return nil
}

// write appends a frame. If it fails, the next frame is written at the same offset.
func (w *Writer) write(f frame) error {
	numbered := len(w.enc.numbers)
	b := w.enc.append(nil, f)
	if _, err := w.file.WriteAt(b, w.size); err != nil {
		maps.DeleteFunc(w.enc.numbers, func(_ Series, n uint64) bool { return n >= uint64(numbered) })
		return errors.Join(err, w.file.Truncate(w.size))
	}
	w.size += int64(len(b))
	w.until = f.at
	maps.Copy(w.last, f.points)
	return nil
}

// rewrite replaces the file by one with longer steps that has at most half of the limit. Steps later than now are
// deleted.
func (w *Writer) rewrite(now int64) error {
	b, err := readFile(w.fsys, w.name)
	if err != nil {
		return err
	}
	t, _, _ := parse(b)
	var enc encoder
	for coarser := int64(1); ; coarser *= 2 {
		thin := t.thin(now, coarser)
		enc = encoder{numbers: make(map[Series]uint64)}
		b = []byte(header)
		for _, f := range thin {
			b = enc.append(b, f)
		}
		if int64(len(b)) <= w.limit/2 {
			break
		}
		if coarser > 1<<20 { // even the present state does not fit
			b, enc.numbers = []byte(header), make(map[Series]uint64)
			break
		}
	}
	tmp := filepath.Join(filepath.Dir(w.name), ".tmp-"+filepath.Base(w.name))
	f, err := w.fsys.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Datasync()
	}
	if err == nil {
		err = w.fsys.Rename(tmp, w.name)
	}
	if err != nil {
		return errors.Join(err, f.Close(), w.fsys.Remove(tmp))
	}
	err = w.file.Close()
	t, _, _ = parse(b)
	w.file = f
	w.size = int64(len(b))
	w.enc = enc
	w.until = t.until
	w.last = t.last()
	return err
}

// Close closes the file.
func (w *Writer) Close() error { return w.file.Close() }

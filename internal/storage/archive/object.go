package archive

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"mars/internal/format/volume"
	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
)

// entry is an object as the listing shows it. Only open proves its name.
type entry struct {
	Name
	stored store.Object
	chain  *Chain

	span    extent.Range // of a part or an index, and of an image among its parts
	group   Amount       // of an index
	lost    error        // the *ObjectError that each read gives; nil: none is known
	resized bool         // its image names another size
	anySize bool         // see ofAnySize
}

func (c *Chain) newEntry(n Name, o store.Object) *entry {
	e := &entry{Name: n, stored: o, chain: c}
	e.span, e.group = n.parsePart()
	return e
}

// lostBy returns a copy of the entry that is lost.
func (e *entry) lostBy(fault error) *entry {
	e = new(*e)
	e.lost = fault
	return e
}

// ofAnySize returns a copy of the entry that opens even if the object is cut or extended. Its hashes still prove each blob.
func (e *entry) ofAnySize() *entry {
	e = new(*e)
	e.anySize = true
	return e
}

// risk returns an *ObjectError if it is known without a request that new recovery points must not need the object.
func (e *entry) risk() error {
	switch {
	case e.lost != nil:
		return e.lost
	case e.resized || e.stored.Size == 0:
		return e.fault(errResized)
	case e.stored.AtRisk() != nil:
		return e.fault(e.stored.AtRisk())
	}
	return nil
}

func (e *entry) fault(err error) error { return &ObjectError{e.stored.Name, err} }

func (e *entry) read(ctx context.Context, off, length int64) ([]byte, error) {
	if e.lost != nil {
		return nil, e.lost
	}
	p := make([]byte, length)
	switch err := e.chain.archive.store.Read(ctx, e.stored, p, off); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, e.fault(errMissing)
	case errors.Is(err, store.ErrCold):
		return nil, e.fault(store.ErrCold)
	case errors.Is(err, store.ErrUnreadable):
		return nil, e.fault(err)
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", e.stored.Name, err)
	}
	return p, nil
}

// object is an entry whose header is checked.
type object struct {
	*entry
	Header
	layout volume.Layout
	start  int64  // of the first blob
	ahead  []byte // the bytes from there on that were read with the header

	// Set by openMap.
	records []record
	sum     dataSum
	bytes   int64 // of data
}

// firstRead is enough for the header and the map of most objects.
const firstRead = 16 << 10

// open reads the header. It checks the signature first, so a foreign object costs one small read.
func (e *entry) open(ctx context.Context) (*object, error) { return e.openWith(ctx, firstRead) }

// openOrLost reads the header. It returns a faulty object as a lost one with an empty header, instead of an error.
func (e *entry) openOrLost(ctx context.Context) (*object, error) {
	o, err := e.open(ctx)
	if isFault(err) {
		return &object{entry: e.lostBy(err)}, nil
	}
	return o, err
}

// openWith reads the header, with a first request of the given size.
func (e *entry) openWith(ctx context.Context, first int64) (*object, error) {
	o, err := anyVersion(ctx, e, func(v *entry) (*object, error) { return v.openVersion(ctx, first) })
	if err == nil {
		o.entry = e // locks and deletions need all versions
	}
	return o, err
}

// anyVersion reads an object. After a fault it tries the other uploads that a bucket keeps under its name.
func anyVersion[T any](ctx context.Context, e *entry, read func(*entry) (T, error)) (T, error) {
	value, fault := read(e)
	if isFault(fault) && e.lost == nil {
		for _, stored := range store.OtherVersions(ctx, e.chain.archive.store, e.stored) {
			other := *e
			other.stored = stored
			if value, err := read(&other); !isFault(err) {
				return value, err
			}
		}
	}
	return value, fault
}

func (e *entry) openVersion(ctx context.Context, first int64) (*object, error) {
	signature := []byte(e.chain.archive.key.sign(e.stored.Name) + "\n")
	for n := first; ; n *= 16 {
		head, err := e.read(ctx, 0, min(n, e.stored.Size, maxHeader))
		if err != nil {
			return nil, err
		}
		if len(head) < len(signature) || subtle.ConstantTimeCompare(head[:len(signature)], signature) == 0 {
			return nil, e.fault(errForeign)
		}
		line, rest, complete := bytes.Cut(head[len(signature):], []byte{'\n'})
		if !complete && n < min(e.stored.Size, maxHeader) {
			continue
		}
		o := &object{entry: e, start: int64(len(head) - len(rest)), ahead: rest}
		if n > first {
			o.ahead = bytes.Clone(rest[:min(len(rest), firstRead)])
		}
		if !complete || hashOf(line) != e.Hash || json.Unmarshal(line, &o.Header) != nil {
			return nil, e.fault(errDamaged)
		}
		if o.layout, err = o.validate(e.Kind, e.stored.Size-o.start, e.anySize); err != nil {
			return nil, e.fault(err)
		}
		return o, nil
	}
}

// readBlobs returns the blobs [from, to) as they are stored, after one request and a check of their hashes.
func (o *object) readBlobs(ctx context.Context, from, to int) ([][]byte, error) {
	return anyVersion(ctx, o.entry, func(v *entry) ([][]byte, error) {
		if v == o.entry {
			return o.readVersion(ctx, from, to)
		}
		return (&object{entry: v, Header: o.Header, start: o.start}).readVersion(ctx, from, to)
	})
}

func (o *object) readVersion(ctx context.Context, from, to int) (list [][]byte, err error) {
	var off, end int64
	for i, b := range o.Blobs[:to] {
		end += b.Size
		if i < from {
			off = end
		}
	}
	var p []byte
	if end <= int64(len(o.ahead)) {
		p = o.ahead[off:end]
	} else if o.start+end > o.stored.Size {
		return nil, o.fault(errResized)
	} else if p, err = o.read(ctx, o.start+off, end-off); err != nil {
		return nil, err
	}
	for _, b := range o.Blobs[from:to] {
		list, p = append(list, p[:b.Size]), p[b.Size:]
	}
	err = eachBlob(list, func(i int) error {
		if hashOf(list[i]) != o.Blobs[from+i].Hash {
			return o.fault(errDamaged)
		}
		return nil
	})
	return list, err
}

// eachBlob calls work for each index of a list, on several processors.
func eachBlob(list [][]byte, work func(i int) error) error {
	var workers errgroup.Group
	for first := range min(maxSealers, len(list)) {
		workers.Go(func() (err error) {
			for i := first; i < len(list) && err == nil; i += maxSealers {
				err = work(i)
			}
			return err
		})
	}
	return workers.Wait()
}

// scratch is a buffer for one frame, also if it is compressed.
type scratch [2 * frameSize]byte

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// unseal appends the content of a blob to dst: at most maxMap bytes.
func (o *object) unseal(dst, sealed []byte) ([]byte, error) {
	a := o.chain.archive
	if !a.key.decrypts() {
		return nil, errWriterKey
	}
	if a.key.signer != nil {
		r, err := age.Decrypt(bytes.NewReader(sealed), a.key.identities...)
		buf := scratches.Get().(*scratch)
		defer scratches.Put(buf)
		packed := bytes.NewBuffer(buf[:0])
		if err == nil {
			_, err = io.Copy(packed, r)
		}
		if err != nil {
			return nil, o.fault(fmt.Errorf("cannot be decrypted with this key: %w", err))
		}
		sealed = packed.Bytes()
	}
	plain, err := a.decoder().DecodeAll(sealed, dst)
	if err != nil {
		return nil, o.fault(errMalformed)
	}
	return plain, nil
}

// openMap reads the header and the records.
func (e *entry) openMap(ctx context.Context) (*object, error) { return e.openMapWith(ctx, firstRead) }

// openAll reads the whole object in one request, so that readData needs no further one.
func (e *entry) openAll(ctx context.Context) (*object, error) { return e.openMapWith(ctx, maxObject) }

func (e *entry) openMapWith(ctx context.Context, first int64) (*object, error) {
	o, err := e.openWith(ctx, first)
	if err != nil {
		return nil, err
	}
	blobs, err := o.readBlobs(ctx, 0, 1)
	if err != nil {
		return nil, err
	}
	p, err := o.unseal(nil, blobs[0])
	if err != nil {
		return o, err
	}
	if valid := o.parseMap(p); !valid {
		return o, o.fault(errMalformed)
	}
	return o, nil
}

// parseMap is the inverse of Builder.encodeMap. It reports whether the records fit the layout and the frames.
func (o *object) parseMap(p []byte) bool {
	n, err := binary.Decode(p, binary.LittleEndian, &o.sum)
	var r record
	size := o.layout.Size()
	for err == nil && n < len(p) {
		var f [4]int64
		for i := range f {
			var used int
			f[i], used = binary.Varint(p[n:])
			if used <= 0 {
				return false
			}
			n += used
		}
		distance, length := f[0], f[1] // a negative length stands for zeroes
		r.Off = r.End() + distance
		r.Len = max(length, -length)
		r.Zero = length <= 0
		r.Time += f[2]
		r.Offset += f[3]
		r.data = o.bytes
		outside := r.Off < 0 || r.Len < 0 || r.Len > size-r.Off
		unsorted := distance < 0 && o.Kind != Log
		tooLarge := len(o.records) == maxRecords || length > maxFrames*frameSize
		if outside || unsorted || tooLarge {
			return false
		}
		o.bytes += max(length, 0)
		o.records = append(o.records, r)
	}
	return err == nil && int64(len(o.Blobs)) == 1+(o.bytes+frameSize-1)/frameSize
}

// readFrames returns the data of the frames [from, to).
func (o *object) readFrames(ctx context.Context, from, to int) ([]byte, error) {
	blobs, err := o.readBlobs(ctx, 1+from, 1+to)
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(int64(to)*frameSize, o.bytes)-int64(from)*frameSize)
	err = eachBlob(blobs, func(i int) error {
		frame := data[i*frameSize : min((i+1)*frameSize, len(data))]
		buf := scratches.Get().(*scratch)
		defer scratches.Put(buf)
		plain, err := o.unseal(buf[:0], blobs[i])
		copy(frame, plain)
		if err == nil && len(plain) != len(frame) {
			return o.fault(errMalformed)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

// readData returns all data, and frees the bytes that were read ahead.
func (o *object) readData(ctx context.Context) ([]byte, error) {
	// Objects that share the processors would end together, and then all wait for their next requests.
	if a := o.chain.archive; o.start+int64(len(o.ahead)) == o.stored.Size {
		a.decoding.Lock()
		defer a.decoding.Unlock()
	}
	defer func() { o.ahead = nil }()
	return o.readFrames(ctx, 0, len(o.Blobs)-1)
}

// inOrder loads several objects at a time, and passes the results to use in the order of the list.
func inOrder[T any](ctx context.Context, list []*entry, ahead int, load func(*entry, context.Context) (T, error), use func(T) error) error {
	type result struct {
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	var running []chan result
	defer func() {
		cancel()
		for _, done := range running {
			<-done
		}
	}()
	for len(list)+len(running) > 0 {
		for ; len(list) > 0 && len(running) < ahead; list = list[1:] {
			e := list[0]
			done := make(chan result, 1)
			running = append(running, done)
			go func() {
				value, err := load(e, ctx)
				done <- result{value, err}
			}()
		}
		r := <-running[0]
		running = running[1:]
		if r.err != nil {
			return r.err
		}
		if err := use(r.value); err != nil {
			return err
		}
	}
	return nil
}

// How many objects inOrder loads at a time.
const (
	headersAhead = 16
	dataAhead    = 5
)

package trend

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"
)

// A file is a header and frames. A frame is the length and the CRC-32C of its payload (4 bytes each, little endian),
// and the payload. It has everything that has changed at one time: seconds since 1970; new series (resource, host),
// numbered in order; points (number of the series, a mask of the values that are not 0, these values); events. Numbers
// are varints.
const (
	header    = "mars trend 1\n"
	frameHead = 8
	known     = 1 << 7 // bit in the mask: the point is known
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

var errDamaged = errors.New("damaged")

// frame is one recorded step.
type frame struct {
	at     int64
	points map[Series]point // points that have changed
	events []Event
}

// encoder has the numbers of the series in a file.
type encoder struct{ numbers map[Series]uint64 }

func (e *encoder) append(b []byte, f frame) []byte {
	start := len(b)
	b = append(b, make([]byte, frameHead)...)
	b = binary.AppendUvarint(b, uint64(f.at))
	order := slices.SortedFunc(maps.Keys(f.points), func(a, b Series) int {
		return slices.Compare([]string{a.Resource, a.Host}, []string{b.Resource, b.Host})
	})
	unknown := slices.DeleteFunc(slices.Clone(order), func(s Series) bool { _, ok := e.numbers[s]; return ok })
	b = binary.AppendUvarint(b, uint64(len(unknown)))
	for _, s := range unknown {
		e.numbers[s] = uint64(len(e.numbers))
		b = appendText(appendText(b, s.Resource), s.Host)
	}
	b = binary.AppendUvarint(b, uint64(len(order)))
	for _, s := range order {
		b = binary.AppendUvarint(b, e.numbers[s])
		b = appendPoint(b, f.points[s])
	}
	b = binary.AppendUvarint(b, uint64(len(f.events)))
	for _, ev := range f.events {
		b = binary.AppendUvarint(b, uint64(ev.Time.Unix()))
		for _, s := range []string{ev.Resource, ev.Host, string(ev.Kind), ev.Condition, ev.Text} {
			b = appendText(b, s)
		}
	}
	payload := b[start+frameHead:]
	binary.LittleEndian.PutUint32(b[start:], uint32(len(payload)))
	binary.LittleEndian.PutUint32(b[start+4:], crc32.Checksum(payload, crcTable))
	return b
}

func appendPoint(b []byte, p point) []byte {
	mask := len(b)
	b = append(b, 0)
	if !p.known {
		return b
	}
	b[mask] = known
	for i, v := range p.v {
		if v != 0 {
			b[mask] |= 1 << i
			b = binary.AppendUvarint(b, uint64(v))
		}
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// decode reads the frames of a file. It returns the length of the valid part, and the series by number.
func decode(b []byte, take func(frame)) (sound int, series []Series) {
	if len(b) < len(header) || string(b[:len(header)]) != header {
		return 0, nil
	}
	for sound = len(header); len(b)-sound >= frameHead; {
		head := b[sound:]
		length := uint64(binary.LittleEndian.Uint32(head))
		if length > uint64(len(head)-frameHead) {
			break
		}
		payload := head[frameHead : frameHead+length]
		if crc32.Checksum(payload, crcTable) != binary.LittleEndian.Uint32(head[4:]) {
			break
		}
		r := reader{b: payload}
		f, more := r.frame(series)
		if r.err != nil {
			break
		}
		series = more
		take(f)
		sound += frameHead + int(length)
	}
	return sound, series
}

// reader parses a payload. After an error it returns zero values.
type reader struct {
	b   []byte
	err error
}

func (r *reader) number() uint64 {
	n, size := binary.Uvarint(r.b)
	if size <= 0 || r.err != nil {
		r.fail("number")
		return 0
	}
	r.b = r.b[size:]
	return n
}

// count reads the number of items that follow. Each has at least one byte.
func (r *reader) count() int {
	n := r.number()
	if n > uint64(len(r.b)) {
		r.fail("count")
		return 0
	}
	return int(n)
}

func (r *reader) text() string {
	n := r.count()
	s := string(r.b[:n])
	r.b = r.b[n:]
	return s
}

func (r *reader) fail(what string) { r.b, r.err = nil, fmt.Errorf("%s: %w", what, errDamaged) }

func (r *reader) frame(series []Series) (frame, []Series) {
	f := frame{at: int64(r.number() &^ (1 << 63)), points: make(map[Series]point)}
	for range r.count() {
		series = append(series, Series{r.text(), r.text()})
	}
	for range r.count() {
		n := r.number()
		if n >= uint64(len(series)) {
			r.fail("series")
			break
		}
		f.points[series[n]] = r.point(f.at)
	}
	for range r.count() {
		f.events = append(f.events, Event{Time: time.Unix(int64(r.number()&^(1<<63)), 0), Resource: r.text(),
			Host: r.text(), Kind: Kind(r.text()), Condition: r.text(), Text: r.text()})
	}
	return f, series
}

func (r *reader) point(at int64) point {
	if len(r.b) == 0 {
		r.fail("point")
		return point{}
	}
	mask := r.b[0]
	r.b = r.b[1:]
	p := point{at: at, known: mask&known != 0}
	for i := range p.v {
		if mask&(1<<i) != 0 {
			p.v[i] = int64(r.number() &^ (1 << 63))
		}
	}
	return p
}

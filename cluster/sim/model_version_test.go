package sim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"mars/internal/format/volume"
)

// blockSize is the unit in which scenarios write and compare.
const blockSize = 4096

// state is the address space of a device, a replica or a snapshot. It is not changed after it was made.
type state struct {
	layout volume.Layout
	data   []byte // holes can have any content
}

// has reports whether the state has this volume, and not another one of its name.
func (s state) has(v volume.Volume) bool {
	own, ok := s.layout.Find(v.Name)
	return ok && own.Start == v.Start
}

func (s state) block(addr int64) string { return string(s.data[addr:][:blockSize]) }

// sameBlock compares a block of two states without copying it. An exact run collects no garbage.
func (s state) sameBlock(other state, addr int64) bool {
	return bytes.Equal(s.data[addr:][:blockSize], other.data[addr:][:blockSize])
}

// zeroFrom reports whether a volume has only zeroes from an offset on.
func (s state) zeroFrom(v volume.Volume, off int64) bool {
	for p := range s.layout.PiecesOf(v.Name, off, v.Size-off) {
		if len(bytes.TrimLeft(s.data[p.Addr:][:p.Len], "\x00")) > 0 {
			return false
		}
	}
	return true
}

// commonBlocks returns the addresses of the blocks that belong to the same volume in both states.
func commonBlocks(a, b state) (list []int64) {
	for _, o := range volume.Overlaps(a.layout, b.layout) {
		for off := int64(0); off < o.A.Len && !o.A.Hole && !o.B.Hole && o.A.Volume == o.B.Volume; off += blockSize {
			list = append(list, o.Addr+off)
		}
	}
	return list
}

// with returns the state after a write.
func (s state) with(addr int64, p []byte) state {
	s.data = bytes.Clone(s.data)
	copy(s.data[addr:], p)
	return s
}

// rewoundTo returns the state after a rewind. What the target lacks stays as it is.
func (s state) rewoundTo(target state) state {
	s.data = bytes.Clone(s.data)
	for _, addr := range commonBlocks(s, target) {
		copy(s.data[addr:], target.block(addr))
	}
	return s
}

// blocksOf returns blocks that begin with a label, and cannot be compressed.
func blocksOf(label string, count int64) []byte {
	var seed [32]byte
	copy(seed[:], label)
	p := make([]byte, count*blockSize)
	rand.NewChaCha8(seed).Read(p)
	for block := range slices.Chunk(p, blockSize) {
		copy(block, "<"+label+">")
	}
	return p
}

// describeBlock returns the label of a block.
func describeBlock(block string) string {
	if label, _, ok := strings.Cut(block[:32], ">"); ok && label[0] == '<' {
		return label + ">"
	} else if strings.Trim(block, "\x00") == "" {
		return "zeroes"
	}
	return "initial or foreign data"
}

// version is a state that a device has had.
type version struct {
	state
	id      int
	from    time.Duration // when the model has seen it first
	parents []*version    // several if the content does not tell which one a takeover has continued
	write   *request      // of a user, if that has made it
	// flushed is set if a FLUSH of it was answered, and confirmed if that was in mode sync with voters.
	flushed, confirmed bool
	// fallbacks are the earlier versions to which a power cut may have taken it back.
	fallbacks []*version
	// otherOrder has existed instead if a growth has preceded the rewind. The model has seen only the result of both.
	otherOrder *version
}

func (v *version) String() string { return fmt.Sprintf("version %d of %v", v.id, v.from) }

func (m *model) addVersion(s state, parents ...*version) *version {
	v := &version{state: s, id: len(m.versions), from: m.w.now(), parents: parents}
	m.versions = append(m.versions, v)
	m.w.note("%v has the layout %v and follows %v", v, s.layout, parents)
	return v
}

// at returns what the branch of v had at a time.
func (v *version) at(t time.Duration) (list []*version) {
	v.walk(map[*version]bool{}, func(x *version) bool {
		if x.from <= t {
			list = append(list, x)
		}
		return x.from > t
	})
	return list
}

// leadsTo reports whether later is v or follows from it.
func (v *version) leadsTo(later *version) (found bool) {
	later.walk(map[*version]bool{}, func(x *version) bool {
		found = found || x == v
		return !found
	})
	return found
}

// walk visits v and its ancestors once each. It does not go past a version for which visit returns false.
func (v *version) walk(seen map[*version]bool, visit func(*version) bool) {
	if seen[v] {
		return
	}
	seen[v] = true
	if visit(v) {
		for _, p := range v.parents {
			p.walk(seen, visit)
		}
	}
}

package archive

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// The outline of an object tells which blocks it has. Unlike the map it has no checksum of the data, and the writer key
// can read it. So a writer can merge images, by reading their blocks from its own disk.

func (k Key) outlineCipher() cipher.AEAD {
	secret := sha256.Sum256(append([]byte("mars archive outline"), k.signer.Seed()...))
	block, _ := aes.NewCipher(secret[:])           // the length is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block) // the cipher is AES
	return aead
}

// Outline returns Header.Outline for the records of an image.
func (b *Builder) Outline() []byte {
	var blocks extent.Ranges
	for _, r := range b.records {
		blocks.Add(extent.Between(r.Off/blockSize, (r.End()+blockSize-1)/blockSize))
	}
	out := binary.AppendUvarint(nil, uint64(len(blocks)))
	end := int64(0)
	for _, r := range blocks {
		distance := r.Off - end
		lengthFollows := min(r.Len-1, 1) // the lowest bit
		out = binary.AppendUvarint(out, uint64(2*distance+lengthFollows))
		end = r.End()
		if r.Len > 1 {
			out = binary.AppendUvarint(out, uint64(r.Len))
		}
	}
	if b.key.signer == nil {
		return out
	}
	return b.key.outlineCipher().Seal(nil, nil, out, nil)
}

// parseOutline is the inverse of Builder.Outline for an object with a range. It returns that whole range if the outline
// is missing or malformed.
func (k Key) parseOutline(p []byte, span extent.Range) (ranges []extent.Range) {
	if k.signer != nil {
		p, _ = k.outlineCipher().Open(nil, nil, p, nil) // it is empty after an error
	}
	valid, blocks := true, span.End()/blockSize+1
	next := func(limit int64) int64 {
		n, used := binary.Uvarint(p)
		p, valid = p[max(0, used):], valid && used > 0 && n <= uint64(limit)
		return int64(n)
	}
	for count, end := next(maxRecords), int64(0); valid && count > 0; count-- {
		gap, length := next(2*blocks), int64(1)
		if gap%2 == 1 {
			length = next(blocks)
		}
		end += gap/2 + length
		ranges, valid = append(ranges, extent.Between((end-length)*blockSize, end*blockSize)), valid && end <= blocks
	}
	if !valid {
		return []extent.Range{span}
	}
	return ranges
}

// Union gives some ranges and those of some images in ascending order. It has only the outlines around one address in
// memory.
type Union struct {
	known  extent.Ranges
	unread []*entry // by the beginning of their ranges
}

// NewUnion returns a Union without images.
func NewUnion(ranges extent.Ranges) *Union { return &Union{known: ranges} }

// AddImages adds the images above one state, up to that of another one. It comes before the first call of Next.
func (u *Union) AddImages(ctx context.Context, c *Chain, above, id string) error {
	if _, err := c.Levels(id); err != nil {
		return err
	}
	images, _ := c.path(id) // Levels has checked it
	r, err := c.openImages(ctx, lists.Filter(images, func(e *entry) bool { return e.State > above }))
	u.unread = r.all()
	slices.SortStableFunc(u.unread, func(x, y *entry) int { return cmp.Compare(x.span.Off, y.span.Off) })
	return err
}

// outlinesAtOnce is how many outlines a Union reads when it needs one.
const outlinesAtOnce = 4 * headersAhead

// Next returns the first range from an address on; an empty one if there is none. The addresses of the calls must not
// descend.
func (u *Union) Next(ctx context.Context, at int64) (extent.Range, error) {
	for {
		for len(u.known) > 0 && u.known[0].End() <= at {
			u.known = u.known[1:]
		}
		if len(u.known) > 0 && (len(u.unread) == 0 || u.known[0].Off <= u.unread[0].span.Off) {
			return extent.Between(max(at, u.known[0].Off), u.known[0].End()), nil
		}
		if len(u.unread) == 0 {
			return extent.Range{}, nil
		}
		if err := u.readMore(ctx, at); err != nil {
			return extent.Range{}, err
		}
	}
}

func (u *Union) readMore(ctx context.Context, at int64) error {
	n, all := min(len(u.unread), outlinesAtOnce), slices.Clone(u.known)
	ahead := lists.Filter(u.unread[:n], func(e *entry) bool { return e.span.End() > at })
	err := inOrder(ctx, ahead, headersAhead, (*entry).openOrLost, func(o *object) error {
		all = append(all, o.chain.archive.key.parseOutline(o.Outline, o.span)...)
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(x, y extent.Range) int { return cmp.Compare(x.Off, y.Off) })
	u.known, u.unread = all[:0], u.unread[n:]
	for _, r := range all {
		u.known.Add(r)
	}
	return nil
}

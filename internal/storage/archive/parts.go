package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
)

// The first parts of an image lie in its chain. The others lie in groups outside of the directory of the resource, and the
// chain has one index for each group. So a listing of the resource does not grow with the number of parts.
const (
	ChainParts = 4
	groupParts = 1000 // one request lists them
)

// groupsDir returns the directory with the groups of an image.
func groupsDir(chainDir, id string) string {
	return strings.Replace(chainDir, "/", ".parts/", 1) + "/" + id
}

func groupDir(chainDir, id string, start int64) string {
	return fmt.Sprintf("%s/%d", groupsDir(chainDir, id), start)
}

// Tiling has the parts with which an unfinished image begins. A copy keeps its value while the original grows.
type Tiling struct {
	Refs  []PartRef // for the header of the image
	group []PartRef // parts after those, which have no index yet
}

func endOf(refs []PartRef) int64 {
	if len(refs) == 0 {
		return 0
	}
	return refs[len(refs)-1].End
}

// End returns the address at which the next part begins.
func (t Tiling) End() int64 { return max(endOf(t.Refs), endOf(t.group)) }

// Bytes returns the stored size of the objects in Refs, with their groups.
func (t Tiling) Bytes() (n int64) {
	for _, ref := range t.Refs {
		n += ref.Size + ref.Group.Bytes
	}
	return n
}

// AllBytes returns the stored size, including the parts that have no index yet.
func (t Tiling) AllBytes() int64 { return t.Bytes() + Tiling{Refs: t.group}.Bytes() }

// Upload is an object that is ready to be stored.
type Upload struct {
	Name string
	Data []byte
}

// AddPart finishes the part of an image up to an address.
func (t *Tiling) AddPart(b *Builder, chainDir string, image Name, end int64, h Header) (Upload, error) {
	name := partName(image, t.End(), PartRef{End: end})
	dir := chainDir
	refs := &t.Refs
	if len(t.Refs) >= ChainParts {
		dir, refs = groupDir(chainDir, image.State, endOf(t.Refs)), &t.group
	}
	data, err := b.Finish(dir, &name, h)
	*refs = append(*refs, PartRef{End: end, Hash: name.Hash, Size: int64(len(data))})
	return Upload{dir + "/" + name.String(), data}, err
}

// NeedsIndex reports whether AddIndex has to come before the next object, which can be the last one of the image.
func (t Tiling) NeedsIndex(last bool) bool {
	return len(t.group) >= groupParts || (last && len(t.group) > 0)
}

// AddIndex finishes the index of a group whose parts are stored.
func (t *Tiling) AddIndex(k Key, chainDir string, image Name) (Upload, error) {
	ref := PartRef{End: t.End(), Group: Amount{len(t.group), Tiling{Refs: t.group}.Bytes()}}
	name := partName(image, endOf(t.Refs), ref)
	data, err := NewBuilder(k).Finish(chainDir, &name, Header{Parts: t.group})
	ref.Hash, ref.Size = name.Hash, int64(len(data))
	t.Refs, t.group = append(t.Refs, ref), nil
	return Upload{chainDir + "/" + name.String(), data}, err
}

// partSet has listed parts and indexes of one image, by their partKey.
type partSet map[string]*entry

func (n Name) partKey() string { return n.Parent + "." + n.Hash }

// tile returns the usable parts that follow each other from an address on.
func (set partSet) tile(start int64) (refs []PartRef) {
	next := make(map[int64]*entry)
	for _, e := range set {
		if other := next[e.span.Off]; e.span.Len > 0 && e.risk() == nil && (other == nil || other.stored.Name < e.stored.Name) {
			next[e.span.Off] = e
		}
	}
	for e := next[start]; e != nil; e = next[e.span.End()] {
		refs = append(refs, PartRef{e.span.End(), e.Hash, e.stored.Size, e.group})
	}
	return refs
}

// resolve returns an entry for each reference of an image or an index. The set is the listing of dir.
func (set partSet) resolve(owner *entry, dir string, start int64, refs []PartRef) (list []*entry) {
	for _, ref := range refs {
		name := partName(owner.Name, start, ref)
		e := set[name.partKey()]
		if e == nil {
			e = owner.chain.newEntry(name, store.Object{Name: dir + "/" + name.String(), Size: ref.Size})
			e.lost = e.fault(errMissing)
		} else if ref.Size > 0 && ref.Size != e.stored.Size {
			e = new(*e)
			e.resized = true
		}
		list, start = append(list, e), ref.End
	}
	return list
}

// listGroup lists the group of an image that begins at an address.
func (c *Chain) listGroup(ctx context.Context, id string, start int64) (partSet, error) {
	objects, _, err := c.archive.store.List(ctx, groupDir(c.Dir(), id, start))
	set := make(partSet, len(objects))
	for _, o := range objects {
		if name, ok := parseName(path.Base(o.Name)); ok && name.Kind == Part && name.State == id {
			set[name.partKey()] = c.newEntry(name, o)
		}
	}
	return set, err
}

// groupOf returns the parts of an index. It reads the index only if the listing of the group does not give its hash. If
// the index is faulty then, one lost entry stands for all parts.
func (c *Chain) groupOf(ctx context.Context, index *entry) ([]*entry, error) {
	start := index.span.Off
	set, err := c.listGroup(ctx, index.State, start)
	if err != nil {
		return nil, err
	}
	refs := set.tile(start)
	if line, _ := json.Marshal(Header{Version: groupsVersion, Parts: refs}); hashOf(line) != index.Hash {
		o, err := index.open(ctx)
		if err == nil {
			refs = o.Parts
		} else if isFault(err) {
			return []*entry{index.lostBy(err)}, nil
		} else {
			return nil, err
		}
	}
	if !ascend(refs, start, index.span.End()) || endOf(refs) != index.span.End() || hasGroups(refs) {
		return []*entry{index.lostBy(index.fault(errMalformed))}, nil
	}
	return set.resolve(index, groupDir(c.Dir(), index.State, start), start, refs), nil
}

func isFault(err error) bool {
	_, faulty := errors.AsType[*ObjectError](err)
	return faulty
}

// chainParts returns the parts and indexes that the header of an image names.
func (c *Chain) chainParts(image *object) []*entry {
	return c.states[image.State].parts.resolve(image.entry, c.Dir(), 0, image.Parts)
}

// eachPart calls use for the entries of a list in their order, and for the parts of each index in its place.
func (c *Chain) eachPart(ctx context.Context, list []*entry, use func(*entry)) error {
	return inOrder(ctx, list, headersAhead, func(e *entry, ctx context.Context) ([]*entry, error) {
		if e.Kind != Index {
			return []*entry{e}, nil
		}
		return c.groupOf(ctx, e)
	}, func(parts []*entry) error {
		for _, e := range parts {
			use(e)
		}
		return nil
	})
}

// partsOf returns the parts of an image, also the lost ones, and then the image itself.
func (c *Chain) partsOf(ctx context.Context, image *object) (list []*entry, err error) {
	err = c.eachPart(ctx, c.chainParts(image), func(e *entry) { list = append(list, e) })
	return append(list, image.lastPart()), err
}

// lastPart returns the entry of an image with the range that it has itself.
func (o *object) lastPart() *entry {
	e := *o.entry
	e.span = extent.Between(endOf(o.Parts), o.layout.Size())
	return &e
}

// firstLoss returns the error of the first lost entry.
func firstLoss(list []*entry) error {
	for _, e := range list {
		if e.lost != nil {
			return e.lost
		}
	}
	return nil
}

// StoredParts returns the parts with which an unfinished image begins.
func (c *Chain) StoredParts(ctx context.Context, id string) (Tiling, error) {
	refs, open, err := c.unfinishedParts(ctx, id)
	return Tiling{refs, open.tile(endOf(refs))}, err
}

// unfinishedParts returns the parts and indexes of an image in the chain, and the group after them.
func (c *Chain) unfinishedParts(ctx context.Context, id string) (refs []PartRef, open partSet, err error) {
	if s := c.states[id]; s != nil {
		refs = s.parts.tile(0)
	}
	if len(refs) >= ChainParts {
		open, err = c.listGroup(ctx, id, endOf(refs))
	}
	return refs, open, err
}

func hasGroups(refs []PartRef) bool {
	return slices.ContainsFunc(refs, func(ref PartRef) bool { return ref.Group != Amount{} })
}

// ascend reports whether the ends of some parts ascend within a range.
func ascend(refs []PartRef, start, end int64) bool {
	for _, ref := range refs {
		if ref.End <= start || ref.End > end {
			return false
		}
		start = ref.End
	}
	return true
}

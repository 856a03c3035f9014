package archive

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"mars/internal/storage/archive/store"
	"mars/internal/storage/extent"
	"mars/internal/sys/lists"
)

// Cover is a range of which the image of a state has each block.
type Cover struct {
	Start int64  `json:"start"`
	End   int64  `json:"end"`
	State string `json:"state"`
}

// Covers are those of an image and of all images before it, since their base.
type Covers []Cover

// hide reports whether an object is a part or an index that a later image has replaced.
func (covers Covers) hide(n Name) bool {
	if len(covers) == 0 || !n.Kind.isPart() {
		return false
	}
	span := n.Range()
	return slices.ContainsFunc(covers, func(c Cover) bool { return n.State < c.State && c.Start <= span.Off && span.End() <= c.End })
}

// With returns the covers after the image of a state has stored some ranges whole.
func (covers Covers) With(id string, ranges extent.Ranges) Covers {
	return slices.Concat(covers, lists.Map(ranges, func(r extent.Range) Cover { return Cover{r.Off, r.End(), id} }))
}

// Needed returns those of some objects that a state needs, whose last image has the covers. It makes no request.
func (c *Chain) Needed(id string, covers Covers, objects []string) (needed []Name) {
	if len(objects) == 0 {
		return nil
	}
	list, _ := c.path(id) // a state with a missing object still needs those after it
	for _, object := range objects {
		n, ok := parseName(path.Base(object))
		i, found := slices.BinarySearchFunc(list, n.State, func(e *entry, id string) int { return strings.Compare(e.State, id) })
		if !ok || !found {
			continue
		}
		visiblePart := n.Kind.isPart() && list[i].Kind != Log && !covers.hide(n)
		if list[i].stored.Name == object || visiblePart {
			needed = append(needed, n)
		}
	}
	return needed
}

// CheckState returns an *ObjectError unless the listing has the images and logs of a state, and shows no risk for them.
func (c *Chain) CheckState(id string) error {
	list, err := c.path(id)
	for i := 0; i < len(list) && err == nil; i++ {
		err = list[i].risk()
	}
	return err
}

// Level is one of the images that lie on each other.
type Level struct {
	ID     string
	Bytes  int64        // of the image and its parts, by the listing
	Object store.Object // the image itself, which names its parts
}

// Levels returns the base of an image, and all images up to that one. The error is an *ObjectError.
func (c *Chain) Levels(id string) ([]Level, error) {
	if s := c.states[id]; s == nil || !s.whole {
		return nil, c.missing(id)
	}
	images, err := c.path(id)
	levels := lists.Map(images, func(image *entry) Level {
		l := Level{ID: image.State, Bytes: image.stored.Size, Object: store.Object{Name: image.stored.Name, Size: image.stored.Size}}
		for _, e := range c.states[image.State].parts {
			l.Bytes += e.stored.Size + e.group.Bytes
		}
		return l
	})
	return levels, err
}

// A sample has so many headers of images, and so many groups.
const (
	sampledImages = 3
	sampledGroups = 3
)

// sample returns n entries of a list. Consecutive turns go through the whole list.
func sample(list []*entry, n int, turn int64) []*entry {
	if len(list) <= n {
		return list
	}
	return slices.Concat(list, list[:n])[turn*int64(n)%int64(len(list)):][:n]
}

// Losses returns the objects of an image that no further image may need: they are missing, have a wrong size, or are at
// risk. It reads no data. Unless thorough is set, it looks at the listing and at the sample for this turn, and at all
// headers and groups only if those show a loss.
func (c *Chain) Losses(ctx context.Context, id string, covers Covers, thorough bool, turn int64) (losses []*ObjectError, err error) {
	images, err := c.path(id)
	if err != nil {
		return nil, err
	}
	note := func(e *entry) {
		if fault, ok := errors.AsType[*ObjectError](e.risk()); ok && !covers.hide(e.Name) {
			losses = append(losses, fault)
		}
	}
	var indexes []*entry
	noteAll := func(list []*entry) {
		for _, e := range list {
			note(e)
			if e.Kind == Index && !covers.hide(e.Name) {
				indexes = append(indexes, e)
			}
		}
	}
	var chosen []*entry
	if !thorough {
		used := make(map[string]bool)
		for _, e := range images {
			used[e.State] = true
		}
		noteAll(lists.Filter(c.entries, func(e *entry) bool { return used[e.State] && e.Kind != Log }))
		images, chosen = sample(images, sampledImages, turn), sample(indexes, sampledGroups, turn)
	}
	err = inOrder(ctx, images, headersAhead, (*entry).openOrLost, func(o *object) error {
		noteAll(append(c.chainParts(o), o.entry))
		return nil
	})
	if thorough {
		chosen = indexes
	}
	if err == nil {
		err = c.eachPart(ctx, chosen, note)
	}
	if err == nil && losses != nil && !thorough {
		return c.Losses(ctx, id, covers, true, turn)
	}
	return losses, err
}

package setting

import (
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// Local is a setting whose link stays on its node. marsd publishes the value that it uses. Other nodes know only that
// one, and it stays in force while the link is broken.
type Local[T any] struct {
	Setting[T]
	// InForce returns the value of a member, on its node.
	InForce func(t schema.Reader, r symlinktree.Resource, host string) T
}

// localLink is a Local without its type.
type localLink struct {
	link, published *schema.Row
	inForce         func(t schema.Reader, r symlinktree.Resource, host string) (path, text string)
}

var localLinks []localLink

func local[T, P any](link schema.Row2[symlinktree.Resource, string, T], published schema.Row2[symlinktree.Resource, string, P],
	value func(P) T, s Setting[T],
) Local[T] {
	inForce := func(t schema.Reader, r symlinktree.Resource, host string) T {
		own := link.Of(r, host)
		if v := own.Parse(own.Text(t)); v.State != schema.Broken {
			return v.V
		}
		return value(published.Of(r, host).Get(t))
	}
	localLinks = append(localLinks, localLink{link.Row, published.Row,
		func(t schema.Reader, r symlinktree.Resource, host string) (string, string) {
			return link.Of(r, host).To(inForce(t, r, host))
		}})
	return Local[T]{s, inForce}
}

// Substitutes returns the broken local settings of a member, each with its value in force.
func Substitutes(t symlinktree.Reader, r symlinktree.Resource, host string) (list []symlinktree.Entry) {
	for _, l := range localLinks {
		e, exists := t.Entry(l.link.Path(schema.Names{Res: r, Host: host}))
		if !exists || e.IsDeleted() {
			continue
		}
		if _, err := (schema.Place{Row: l.link}).Decode(e.Value); err != nil {
			e.Path, e.Value = l.inForce(t, r, host)
			list = append(list, e)
		}
	}
	return list
}

// repeatsLocal reports whether a link publishes a local setting that the tree has, too.
func repeatsLocal(t schema.Reader, at schema.Place) bool {
	for _, l := range localLinks {
		if l.published == at.Row {
			_, exists := t.Get(l.link.Path(at.Names))
			return exists
		}
	}
	return false
}

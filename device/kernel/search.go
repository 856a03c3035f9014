package kernel

import (
	"maps"
	"slices"
	"time"
)

// userSearch is the result of one search for users.
type userSearch struct {
	began time.Time
	found map[string]Users // by the name of the device; without those that the kernel does not show
}

// searchUsers finds the users of the devices of a Kernel or a Fuse in one search.
func searchUsers[D any](c *claims, byName map[string]D) userSearch {
	s := userSearch{began: time.Now()}
	if len(byName) > 0 {
		s.found = c.users(slices.Collect(maps.Keys(byName)))
	}
	return s
}

// lastSearch is the search that has found the known users of a device. The mutex of the device guards it.
type lastSearch struct{ began time.Time }

// update stores the result of a search in known, unless a later search has ended first. It reports whether the users
// have changed.
func (s *lastSearch) update(known *Users, found Users, began time.Time) (changed bool) {
	if began.Before(s.began) {
		return false
	}
	changed = known.String() != found.String()
	*known = found
	s.began = began
	return changed
}

package poolstore

import (
	"context"
	"fmt"

	"mars/cluster/model/pool"
)

// activate gives the disks their devices. A host does not do that at boot if it restricts autoactivation, or if the
// volume group is incomplete. A disk that an administrator deactivates later stays inactive. The caller holds mu.
func (s *Store) activate(ctx context.Context) {
	var due []pool.Name
	for n, d := range s.content.disks {
		if d.inactive && !s.wasActive[n] {
			due = append(due, n)
		}
	}
	s.activationErr = nil
	if len(due) > 0 {
		s.activationErr = s.backend.activate(ctx, due)
		s.read(ctx)
	}
	wasActive := make(map[pool.Name]bool)
	for n, d := range s.content.disks {
		wasActive[n] = !d.inactive || s.wasActive[n]
	}
	s.wasActive = wasActive
}

// problemOf returns why a disk of the last scan cannot be used. The caller holds mu.
func (s *Store) problemOf(n pool.Name) error {
	d := s.content.disks[n]
	switch {
	case d.damaged:
		return s.content.incomplete
	case d.inactive && s.activationErr != nil:
		return fmt.Errorf("activate %s: %w", s.Path(n), s.activationErr)
	}
	return nil
}

package poolstore

import (
	"context"
	"fmt"

	"mars/cluster/model/pool"
	"mars/internal/format/schema"
)

// Memory keeps the identity of a pool outside of that pool.
type Memory interface {
	Load() schema.PoolIdentity
	// Save is durable when it returns.
	Save(schema.PoolIdentity) error
}

// scan reads the pool, and activates its disks. The caller holds mu.
func (s *Store) scan(ctx context.Context) {
	s.read(ctx)
	s.activate(ctx)
}

// read reads the pool. A broken pool has no content, unless it is only incomplete.
func (s *Store) read(ctx context.Context) {
	known := s.memory.Load()
	if known.Place != s.spec.Place {
		known = schema.PoolIdentity{}
	}
	if s.content, s.err = s.backend.scan(ctx, known.ID); s.err == nil {
		s.err = s.recognise(known)
	}
	if s.err != nil {
		s.content = content{}
		return
	}
	s.err = s.content.incomplete
}

// recognise returns an error unless the content is that of the known pool, or of a new one.
func (s *Store) recognise(known schema.PoolIdentity) error {
	c := s.content
	mountedLate := c.mounted && !known.Used // the mount hides no disk
	otherID := known.ID != "" && known.ID != c.id && !mountedLate
	disksVanished := known.ID == "" && known.Used && c.unused
	if otherID || disksVanished {
		return fmt.Errorf("%s is not the storage that the pool has had: it is not mounted, a mount hides it, or it was replaced", s.spec.Place)
	}
	now := schema.PoolIdentity{Place: s.spec.Place, ID: c.id, Used: known.Used || len(c.disks) > 0}
	if now.ID == "" {
		now.ID = pool.NewID()
		if err := s.backend.setID(now.ID); err != nil {
			return err
		}
	}
	if now == known {
		return nil
	}
	return s.memory.Save(now)
}

package store

import "context"

// FreeSpace returns how many bytes a target can still take. known is false for a bucket, and for a file system that
// does not tell. A quota can be lower than the result.
func FreeSpace(ctx context.Context, s Store) (free int64, known bool) {
	d, isDirectory := s.(*directory)
	if !isDirectory {
		return 0, false
	}
	type space struct{ free, total int64 }
	found, err := call(ctx, d, 0, func() (space, error) {
		free, total, err := d.fs.FreeSpace(d.root)
		return space{free, total}, err
	})
	return found.free, err == nil && found.total > 0
}

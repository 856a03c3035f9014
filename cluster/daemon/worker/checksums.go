package worker

import (
	"mars/cluster/daemon/checksums"
	"mars/internal/format/schema"
	"mars/internal/storage/blocksums"
	"mars/symlinktree"
)

// newChecksumPart connects the checksums of a resource with this node.
func (w *Worker) newChecksumPart() *checksums.Part {
	return checksums.New(w.ctx, w.Replica, checksums.Config{Pace: w.limits.verifiers.Pace, Publish: w.cfg.Scan, FirstPause: w.cfg.RetryMax})
}

// checksumFiles tells an engine where it keeps the checksums of its disk.
func (w *Worker) checksumFiles(s *symlinktree.Snapshot) blocksums.Config {
	return blocksums.Config{
		FS:           w.FS,
		Cache:        w.limits.checksums,
		Off:          !schema.Checksums.Of(w.Res).Get(s),
		IndexPath:    w.Path(schema.ChecksumIndexFile),
		PagesPath:    w.Path(schema.ChecksumPagesFile),
		ReplacedPath: w.Path(schema.ReplacedBlocksFile),
	}
}

// checksumBytes returns how much space the checksums of the open disk take. It can be called from any goroutine.
func (w *Worker) checksumBytes() int64 {
	if eng := w.Engine(); eng != nil {
		return eng.Checksums().Bytes
	}
	return 0
}

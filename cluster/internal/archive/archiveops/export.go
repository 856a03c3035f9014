package archiveops

import (
	"context"
	"slices"

	"mars/cluster/internal/admin/control"
	"mars/cluster/plan"
	"mars/cluster/space"
	"mars/internal/format/schema"
	"mars/internal/sys/nbdclient"
	"mars/symlinktree"
)

// export is the device of a volume, as an archive.Disk.
type export struct {
	*nbdclient.Client
	ctx context.Context
	log *logSpace
}

func (x export) WriteAt(p []byte, off int64) (n int, err error) {
	for part := range slices.Chunk(p, spaceStep) {
		if err := x.log.take(x.ctx, len(part)); err != nil {
			return n, err
		}
		if err := x.Write(x.ctx, part, off+int64(n)); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

func (x export) Zero(off, length int64) error { return x.WriteZeroes(x.ctx, off, length) }

// spaceStep is how many bytes a restore writes between two checks of the space for logs.
const spaceStep = 4 << 20

// logSpace keeps a restore from driving the node into emergency mode.
type logSpace struct {
	s    *control.Session
	left int  // bytes until the next check
	told bool // of the first wait
}

// take returns when the log has room for a write. marsd deletes the logs that all members have replayed.
func (l *logSpace) take(ctx context.Context, bytes int) error {
	if l.left -= bytes; l.left >= 0 {
		return nil
	}
	l.left = spaceStep - bytes
	s := l.s
	dirs := []string{schema.HostStatusDir.Of(s.Node).Path, schema.StatusDir.Of(s.Res, s.Node).Path}
	hasRoom := func(t *symlinktree.Snapshot) (bool, string) {
		return schema.SpaceLevel.Of(s.Node).Get(t) < space.LevelWarn && len(s.Reasons(t, []string{plan.ReasonSpaceLow})) == 0,
			"logs take too much space"
	}
	if _, err := s.Tree.Rescan(dirs...); err == nil { // Await would interrupt the display of the progress
		if ok, _ := hasRoom(s.Tree.Snapshot()); ok {
			return nil
		}
	}
	if !l.told {
		l.told = true
		s.Inform("the restore waits for space for logs on %s, and continues as the replicas catch up", s.Node)
	}
	return s.Measuring(control.InWords).Await(ctx, s.Where(), "the log has room", dirs, hasRoom)
}

package ops

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"mars/cluster/command/change"
	"mars/cluster/command/control"
	"mars/cluster/model/job"
	"mars/cluster/model/member"
	"mars/cluster/model/refusal"
	"mars/cluster/model/remote"
	"mars/internal/format/schema"
	"mars/internal/storage/archive"
	"mars/symlinktree"
)

// Order returns the record of a restore of the source as a resource. at and chain are what the source has meant.
func (src RestoreSource) Order(s *control.Session, at, chain string) schema.CloneOrder {
	return schema.CloneOrder{Source: src.address(s), Moment: src.At, Restore: schema.RestoreOrder{
		At: at, Chain: chain, Resource: src.Resource, Branch: src.Branch, StoredBefore: src.StoredBefore,
		KeyFile: lastingPath(src.KeyFile), CredentialsFile: lastingPath(src.CredentialsFile),
	}}
}

// Origin returns the origin of a resource that gets a recovery point of the source.
func (src RestoreSource) Origin(p *archive.Place) *schema.ContentOrigin {
	dir, last := p.Origin()
	return &schema.ContentOrigin{Dir: dir, Last: symlinktree.Stamp(last.UnixNano()), Rehearsal: src.Drill}
}

// LastingName returns how a later command can name the target: by its name, which brings its secrets, or by its
// address.
func (t ArchiveTarget) LastingName(s *control.Session) string {
	if n, _ := lookUp(s, t.Name); n.Revision == "" {
		return n.Address
	}
	return t.Name
}

// maxPath is the length of the longest path in a request.
const maxPath = 255

// lastingPath returns how a later command can name a file. For a pipe that is a placeholder.
func lastingPath(path string) string {
	if path == "" {
		return ""
	}
	path, _ = filepath.Abs(path) // then Stat fails, too
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || isInDev(path) || len(path) > maxPath {
		return "FILE"
	}
	return path
}

// Continuing returns the source with the recovery point of an earlier request, if the user has typed the same source.
// The backup target may have received newer recovery points since.
func (src RestoreSource) Continuing(s *control.Session, o schema.CloneOrder) RestoreSource {
	r := o.Restore
	ordered := RestoreSource{ArchiveTarget: src.ArchiveTarget, Drill: src.Drill, Resource: r.Resource, Branch: r.Branch, At: o.Moment, StoredBefore: r.StoredBefore}
	if src.address(s) == o.Source && src == ordered {
		src.At, src.chain = r.At, r.Chain
	}
	return src
}

// ForResource finds a recovery point that becomes a resource, and calls use while the backup target is open. The
// resource inherits the bad blocks of that point.
func (src RestoreSource) ForResource(ctx context.Context, s *control.Session, use func(*archive.Place) error) error {
	src.WithLoss = true
	return src.WithPlace(ctx, s, func(p *archive.Place) error {
		if err := member.CheckInheritable(p.BadBlocks()); err != nil {
			return refusal.New("restore it to a disk with --salvage, or choose another point in time", "%v", err)
		}
		return use(p)
	})
}

// archiveContent returns the content of a recovery point. With resumed, and from its second call on, it fetches only what the
// resource lacks.
func archiveContent(p *archive.Place, resumed bool) feedContent {
	return func(ctx context.Context, c *job.FeedClient) error {
		defer func() { resumed = true }()
		disks := make(map[string]archive.Disk)
		for _, v := range p.Layout.Volumes() {
			disks[v.Name] = c.Volume(v.Name)
		}
		return p.RestoreExceptBadBlocks(ctx, disks, resumed, c.Progress)
	}
}

// Unfinished returns the restore request of the session's resource if the resource is incomplete, else the zero value.
// Version 0.4 has noted a restore in a marker instead, and has left its sync mode. If the source is that of the marker,
// Unfinished replaces both.
func (src RestoreSource) Unfinished(s *control.Session) (schema.CloneOrder, error) {
	order, recorded := schema.CloneOf(s.Tree, s.Res)
	meant := src
	m, marked := resume(restoreCachePath(s.Tree.Root()+"/"+string(s.Res)), src.address(s), &meant, schema.UUID.Get(s.Tree))
	if !marked || m.Owner != schema.Placed.Of(s.Res).Get(s.Tree).Creator {
		return order, nil
	}
	if !recorded {
		primary := schema.Primary.Of(s.Res).Get(s.Tree)
		if schema.OpenCount.Of(s.Res, primary).Get(s.Tree) > 0 || len(remote.Attachments(s.Tree, s.Res)) > 0 {
			return order, refusal.InUse.New("close it, and repeat the command", "the restore of %s is incomplete, and its device is in use", s.Res)
		}
		order = src.Order(s, meant.At, meant.chain)
		order.Creator = m.Owner
		batch := []change.Op{change.Set(schema.SyncMode.Of(s.Res).To(symlinktree.SyncMode{})), change.Set(schema.Incomplete.Of(s.Res).To(order))}
		if err := s.Apply(batch); err != nil {
			return order, err
		}
	}
	if s.DryRun {
		return order, nil
	}
	if err := m.remove(); !errors.Is(err, fs.ErrNotExist) {
		return order, err
	}
	return order, nil
}

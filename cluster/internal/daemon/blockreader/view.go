package blockreader

import (
	"cmp"
	"sync"

	"mars/cluster/history"
	"mars/cluster/internal/model/growth"
	"mars/cluster/internal/model/member"
	"mars/internal/format/lineage"
	"mars/internal/format/position"
	"mars/internal/format/schema"
	"mars/logfile"
	"mars/symlinktree"
)

// view is what this node knows about the members at one time. It belongs to one goroutine.
type view struct {
	links   *symlinktree.Snapshot
	res     symlinktree.Resource
	primary string // see Config.Primary
	alive   map[string]bool
	members *member.Resource
	history func() *history.History
}

func (r *Reader) view() view {
	links := r.cfg.Links()
	return view{
		links: links, res: r.cfg.Res, primary: r.cfg.Primary, alive: r.cfg.Alive(),
		members: member.In(links, r.cfg.Res).Following(cmp.Or(r.cfg.Primary, r.cfg.Node)),
		history: sync.OnceValue(func() *history.History { return history.Read(links, r.cfg.Res) }),
	}
}

func (v view) isPrimary(host string) bool { return schema.IsPrimary.Of(v.res, host).Get(v.links) }

// follows reports whether a member has the history and the volumes of another one.
func (v view) follows(host, other string) bool {
	kind := v.history().Relate(host, other).Kind
	sameHistory := kind == history.Equal || kind == history.Behind || kind == history.Ahead
	return sameHistory && growth.Layout(v.links, v.res, host).Reads(growth.Layout(v.links, v.res, other))
}

func (v view) diskPosition(host string) logfile.Position {
	return position.Start(schema.Replay.Of(v.res, host).Get(v.links))
}

// contentAt adds the identity of its log to a position.
func (v view) contentAt(at logfile.Position) lineage.LogPoint {
	link, _ := v.history().Lineage(at.Log)
	return lineage.ContentAt(link.Record, at)
}

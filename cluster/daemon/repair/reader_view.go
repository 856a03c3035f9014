package repair

import (
	"cmp"
	"sync"

	"mars/cluster/model/history"
	"mars/cluster/model/member"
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

func (v view) diskPosition(host string) logfile.Position {
	return schema.Replay.Of(v.res, host).Get(v.links).Start()
}

package macro

import (
	"fmt"

	"mars/cluster/model/failover"
	"mars/cluster/status"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// syncModeLine returns a line about the sync mode, "" while that is async.
func (c *Context) syncModeLine() string {
	async := symlinktree.SyncMode{}.String()
	m := c.SyncMode()
	if m.Wanted == async && (m.Active == nil || *m.Active == async) {
		return ""
	}
	line := "     sync mode: " + m.Wanted
	switch {
	case m.Active == nil:
		line += " (not yet in force)"
	case *m.Active != m.Wanted:
		line += " (in force: " + *m.Active + ")"
	}
	if m.Degraded != nil {
		line += " degraded: " + wording.HumanSeconds(*m.Degraded)
	}
	if m.Waiting > 0 {
		line += fmt.Sprintf(" waiting: %d", m.Waiting)
	}
	return line + "\n"
}

func syncModeMacros() []Macro {
	return []Macro{
		prim("sync-mode", "", "what a FLUSH of the primary waits for, as set-sync-mode has it",
			func(c *Context, _ Args) string { return c.SyncMode().Wanted }),
		prim("is-sync-degraded", "", "members lack something that a FLUSH of the primary has confirmed", func(c *Context, _ Args) string {
			return flag(c.SyncMode().Degraded != nil)
		}),
		prim("nr-sync-waiting", "", "requests of the primary that wait for members", func(c *Context, _ Args) string {
			return itoa(c.SyncMode().Waiting)
		}),
		prim("standbys", "", "the members that can be promoted now (set-auto-failover), one a line", func(c *Context, _ Args) string {
			record := failover.RoleRecord(c.Tree, c.Resource(), status.Members(c.Tree, c.Res))
			return lines(failover.Standbys(c.Tree, c.Resource(), record))
		}),
		prim("sync-mode-line", "", "line about the sync mode, nothing where it is async",
			func(c *Context, _ Args) string { return c.syncModeLine() }),
	}
}

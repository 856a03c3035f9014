package macro

import "mars/cluster/internal/cli/ocf"

func ocfMacros() []Macro {
	return []Macro{
		prim("ocf-state", "{order}{max_loss}",
			"monitor code and promotion score of this node for Pacemaker; order is stopped, started or promoted",
			func(c *Context, a Args) string {
				return ocf.Decide(ocf.Read(&c.Context), ocf.Order(a.At(0, string(ocf.Started))), a.At(1, "")).String()
			}),
	}
}

package adm

import (
	"mars/cluster/status"
	"mars/internal/machine"
)

// contact returns when marsd of a host was last heard here.
func (s *session) contact(t status.Tree, host string) status.Contact {
	c := status.Context{Tree: t, Node: s.node, Now: s.tree.Clock().Now(), Real: s.env.Now(), Daemon: machine.Daemon(s.tree.Root())}
	return c.Contact(host)
}

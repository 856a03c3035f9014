package status

import (
	"mars/cluster/model/message"
	"mars/cluster/model/setting"
	"mars/symlinktree"
)

// InForce replaces the broken links of the cluster and of the resource by the values that marsd uses instead, and
// returns c. It is for views: a command that sets a link has to see that it is broken. Call it again after a change of
// Tree or Res.
func (c *Context) InForce() *Context {
	s, ok := c.Tree.(*symlinktree.Snapshot)
	if !ok {
		return c
	}
	if s != c.inForce {
		c.asWritten, s = s, message.OfNode(c.Host).InForce(s)
	}
	if c.Res != "" {
		hosts := []string{c.Host}
		if !IsMember(s, c.Res, c.Host) {
			hosts = Members(s, c.Res)
		}
		for _, host := range hosts {
			s = message.Of(c.Resource(), host).InForce(s)
		}
		if local := setting.Substitutes(s, c.Resource(), c.Host); local != nil {
			s = s.With(local, nil)
		}
	}
	c.Tree, c.inForce = s, s
	return c
}

// AsWritten returns the tree without the replacements of InForce.
func (c *Context) AsWritten() symlinktree.Reader {
	if s, ok := c.Tree.(*symlinktree.Snapshot); ok && s == c.inForce {
		return c.asWritten
	}
	return c.Tree
}

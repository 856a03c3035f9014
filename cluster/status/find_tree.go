package status

import (
	"cmp"
	"fmt"

	"mars/internal/treefault"
)

// TreeFault returns why host cannot write its tree; "" if it can, or if it is another node and silent. The links of
// such a node are out of date, and it takes no orders.
func (c *Context) TreeFault(host string) string {
	if host == c.Node {
		if c.Daemon == nil {
			return ""
		}
		return c.Daemon.TreeFault
	}
	text := MessageText(c.Tree, treefault.Link(host))
	if text != "" && c.Silent(host) {
		return ""
	}
	return text
}

// treeFinding returns the condition of that name if member cannot write its tree, else nil.
func (c *Context) treeFinding(host, name, member string) *Finding {
	cause := c.TreeFault(member)
	if cause == "" {
		return nil
	}
	repair, command := treefault.Advice(cause)
	f := c.newFinding(host, name, "", "member", member, "cause", cause, "repair", repair, "command", command)
	return &f
}

// unwritableMember reports another member that cannot write its tree.
func (x *finder) unwritableMember(member string) bool {
	f := x.c.treeFinding(x.r.Host, "member-tree-unwritable", member)
	if f != nil {
		x.findings = append(x.findings, *f)
	}
	return f != nil
}

// usedInodesLink is the link in actual-H with the percentage of the inodes that are in use.
const usedInodesLink = "used-inodes"

// usedInodes returns that percentage for the host of the context; nil if it is unknown.
func (c *Context) usedInodes() *int64 {
	percent := int64(100)
	if !treefault.LacksInodes(c.TreeFault(c.Host)) {
		link := c.Global(c.Host, usedInodesLink)
		if _, ok := c.Tree.Get(link); !ok {
			return nil
		}
		percent = c.Int(link)
	}
	return &percent
}

// inodes reports that the file system of the tree is running out of inodes.
func (x *finder) inodes(n *NodeReport) {
	if n.UsedInodes == nil {
		return
	}
	if s := x.c.limits().Used.Rising(float64(*n.UsedInodes)); s > Info {
		dir := cmp.Or(x.c.Root, "/mars")
		if n.Host == x.c.Node {
			dir = cmp.Or(x.c.mountOfRoot(), dir)
		}
		x.add("inodes-used", x.c.Global(n.Host, usedInodesLink), "percent", fmt.Sprint(*n.UsedInodes), "command", treefault.InodeCommand(dir)).worse(s)
	}
}

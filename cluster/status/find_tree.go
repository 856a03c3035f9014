package status

import (
	"cmp"
	"fmt"

	"mars/internal/message"
	"mars/internal/treefault"
)

// TreeFault returns why host cannot write its tree; "" if it can, or if it is another node and silent. The links of
// such a node are out of date, and it takes no orders.
func (c *Context) TreeFault(host string) string { return c.treeFault(host).Text }

// TreeRepair returns the repair of that fault, as an imperative sentence, and the command that shows where to begin.
func (c *Context) TreeRepair(host string) (repair, command string) {
	return treefault.Advice(c.treeFault(host).Reason)
}

func (c *Context) treeFault(host string) (none message.Message) {
	if host != c.Node {
		if m := message.OfNode(host).Get(c.Tree, message.KeyTree); m.Text != "" && !c.Silent(host) {
			return m.Message
		}
	} else if c.Daemon != nil {
		return c.Daemon.TreeFault
	}
	return none
}

// treeFinding returns the condition of that name if member cannot write its tree, else nil.
func (c *Context) treeFinding(host, name, member string) *Finding {
	cause := c.TreeFault(member)
	if cause == "" {
		return nil
	}
	repair, command := c.TreeRepair(member)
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
	if c.treeFault(c.Host).Reason.Code != message.NoInodes {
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

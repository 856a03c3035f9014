package status

import (
	"cmp"
	"fmt"
	"slices"

	"mars/cluster/model/failover"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
)

// TreeFault returns why host cannot write its tree, the cluster metadata in /mars; "" if it can, or if it is another
// node and unreachable. The links of a node with such a fault are out of date, and it accepts no commands.
func (c *Context) TreeFault(host string) string { return c.treeFault(host).Text }

// TreeRepair returns the repair of that fault, as an imperative sentence, and the command that shows where to begin.
func (c *Context) TreeRepair(host string) (repair, command string) {
	return message.TreeFaultAdvice(c.treeFault(host).Reason)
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
func (c *Context) treeFinding(host string, condition *Condition, member string) *Finding {
	cause := c.TreeFault(member)
	if cause == "" {
		return nil
	}
	repair, command := c.TreeRepair(member)
	return c.Finding(host, condition, "", "member", member, "cause", cause, "repair", repair, "command", command)
}

// unwritableMember reports another member that cannot write its tree.
func (x *finder) unwritableMember(member string) bool {
	f := x.treeFinding(x.Host, condMemberTreeUnwritable, member)
	if f == nil {
		return false
	}
	if healthy := x.HealthyCopy(member); healthy != "" && x.designatedOrLast() == member && failover.CanFence(x.Tree, member) {
		f.Effect += fmt.Sprintf(". Or fence its device and fail over, on %s: marsadm failover %s", healthy, x.Res)
	}
	x.Findings = append(x.Findings, *f)
	return true
}

// actualPrimaries returns the members that serve the resource. A fenced one cannot publish its demotion.
func (c *Context) actualPrimaries() []string {
	return slices.DeleteFunc(c.membersThat(schema.IsPrimary), func(m string) bool { return failover.FenceOf(c.Tree, c.Resource(), m).Order != 0 })
}

// usedInodes returns the percentage of the inodes that the host of the context uses; nil if it is unknown.
func (c *Context) usedInodes() *int64 {
	if all := int64(100); c.treeFault(c.Host).Reason.Code == message.NoInodes {
		return &all
	}
	return optional(c.Tree, schema.UsedInodes.Of(c.Host), 1)
}

// inodes reports that the file system of the tree is running out of inodes.
func (x *finder) inodes(n *NodeReport) {
	if n.UsedInodes == nil {
		return
	}
	if s := x.ResourceLimits().Used.Rising(float64(*n.UsedInodes)); s > Info {
		dir := cmp.Or(x.Root, "/mars")
		if n.Host == x.Node {
			dir = cmp.Or(x.mountOfRoot(), dir)
		}
		x.Add(condInodesUsed, schema.UsedInodes.Of(n.Host).Path, "percent", fmt.Sprint(*n.UsedInodes),
			"command", message.InodeCommand(dir)).Worse(s)
	}
}

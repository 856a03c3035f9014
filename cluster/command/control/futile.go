package control

import (
	"fmt"
	"path"

	"mars/cluster/command/rules"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/format/schema"
)

// A wait ends as soon as it is futile. Await knows the causes that hold for all waits. A caller adds its own.

// Watching returns a copy of the session whose waits also end with an error of check.
func (s *Session) Watching(check func() error) *Session {
	sub, before := *s, s.Watch
	sub.Watch = func() error {
		if before != nil {
			if err := before(); err != nil {
				return err
			}
		}
		return check()
	}
	return &sub
}

// Unless returns a copy of the session whose waits end when another command has reversed their request: when reversed
// holds for the value of the link.
func (s *Session) Unless(link string, reversed func(value string) bool) *Session {
	return s.Watching(func() error {
		s.rescan(path.Dir(link))
		if v, ok := s.Tree.Get(link); ok && reversed(v) {
			return refusal.New(fmt.Sprintf("marsadm why %s shows the state; repeat the command if it is still wanted",
				s.Res), "another command has set %s to %s meanwhile", link, v)
		}
		return nil
	})
}

// WhileSwitched returns a copy of the session whose waits end unless these switches of its host stay on, or stay off.
func (s *Session) WhileSwitched(on bool, switches ...schema.Flag) *Session {
	for _, sw := range switches {
		link := sw.Of(s.Res, s.Host)
		s = s.Unless(link.Path, func(text string) bool { return link.Parse(text).V != on })
	}
	return s
}

// WhileWritable returns a copy of the session whose waits end when host cannot write its tree.
func (s *Session) WhileWritable(host string) *Session {
	if host == "" {
		return s
	}
	return s.Watching(func() error {
		s.rescan(schema.HostStatusDir.Of(host).Path)
		c := s.Status()
		if treeIsSlow(c, host) {
			return nil
		}
		return rules.CheckWritable(c, host)
	})
}

// treeIsSlow reports whether the tree of host has not answered for a while, but has not passed its deadline.
func treeIsSlow(c *status.Context, host string) bool {
	fault := message.OfNode(host).Get(c.Tree, message.KeyTree).Message
	if host == c.Node && c.Daemon != nil && c.Daemon.Locked {
		fault = c.Daemon.TreeFault
	}
	return fault.Reason.Code == message.TreeSlow
}

// whileUseful adds the causes that end each wait: this node or the host cannot write its tree, or the host is no longer
// a member of the resource.
func (s *Session) whileUseful() *Session {
	w := s.WhileWritable(s.Node)
	if s.Host != s.Node {
		w = w.WhileWritable(s.Host)
	}
	disk := schema.Disk.Of(s.Res, s.Host).Path
	if s.Res == "" || !rules.Has(s.Tree, disk) {
		return w
	}
	return w.Watching(func() error {
		s.rescan(s.Res.Dir())
		if e, _ := s.Tree.Entry(disk); e.IsDeleted() {
			return refusal.NotFound.New("marsadm status", "%s has left %s meanwhile, or the resource was deleted", s.Host, s.Res)
		}
		return nil
	})
}

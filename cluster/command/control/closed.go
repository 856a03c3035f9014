package control

import (
	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
)

// DiskClosed returns the condition that marsd on host has followed its switch attach, which the caller has turned off.
// The link is-attached does not show that, because it is 0 also while marsd opens the disk.
//
// The condition also holds where no confirmation will come: host is no member, runs no marsd, or runs a release before
// 0.8. So combine it with the condition that is-attached is 0.
func (s *Session) DiskClosed(host string) LinkIs {
	closed := schema.DiskClosed.Of(s.Res, host)
	return LinkIs{closed.Path, func(t schema.Reader) bool {
		s.rescan(s.Res.Dir(), schema.TodoDir.Of(s.Res, host).Path, schema.HostStatusDir.Of(host).Path)
		return closed.Get(t) >= schema.Attach.Of(s.Res, host).Read(s.Tree).Stamp || !s.confirmsClosing(host)
	}}
}

// confirmsClosing reports whether host has a marsd that publishes the link disk-closed for the resource.
func (s *Session) confirmsClosing(host string) bool {
	if !schema.Disk.Of(s.Res, host).Exists(s.Tree) || !buildtag.AllHave(s.Tree, buildtag.Level08, host) {
		return false
	}
	if host == s.Node {
		return s.DaemonExists()
	}
	return s.On(host).HostRuns()
}

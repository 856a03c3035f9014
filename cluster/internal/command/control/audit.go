package control

import (
	"path/filepath"

	"mars/cluster/internal/command/change"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
)

// EventLog returns the event log of this node. The session has to be open.
func (s *Session) EventLog() eventlog.Dir { return eventlog.At(s.Env.FS, s.Tree.Root(), s.Node) }

// beginRecord is called before a batch is applied, or with none before marsd gets a request for a change.
func (s *Session) beginRecord(batch []change.Op) {
	if s.Record == nil || s.DryRun {
		return
	}
	resources := []string{string(s.Res)}
	for _, o := range batch {
		resources = append(resources, string(schema.Find(o.Path).Res))
	}
	s.Record.Begin(s.EventLog(), resources...)
}

// EndRecord records the result of the command, if that has changed something. A command that has opened no tree is
// recorded if this machine is a node.
func (s *Session) EndRecord(result error) {
	if !s.Record.HasEvent() || s.DryRun {
		return
	}
	if s.Tree != nil {
		s.Record.End(s.EventLog(), result)
		return
	}
	root, _ := RootDir(s.Env, s.Root)
	node, err := NodeName(s.Env, s.Node)
	if err == nil {
		_, err = s.Env.FS.Lstat(filepath.Join(root, schema.Address.Of(node).Path))
	}
	if err == nil {
		s.Record.End(eventlog.At(s.Env.FS, root, node), result)
	}
}

package control

import (
	"path/filepath"

	"mars/cluster/command/change"
	"mars/internal/format/schema"
	"mars/internal/storage/eventlog"
)

// EventLog returns the event log of this node. The session has to be open.
func (s *Session) EventLog() eventlog.Dir { return eventlog.At(s.Env.FS, s.Tree.Root(), s.Node) }

// NoteChange is called before a change that no batch shows. From then on the command has an event, also if it fails.
func (s *Session) NoteChange() {
	s.ChangeSet.NoteChange()
	s.beginRecord(nil)
}

// beginRecord is called before a batch is applied, or with none before another change.
func (s *Session) beginRecord(batch []change.Op) {
	if s.Record == nil || s.DryRun {
		return
	}
	resources := []string{string(s.Res)}
	for _, o := range batch {
		resources = append(resources, string(schema.Find(o.Path).Res))
	}
	if log, isNode := s.findEventLog(); isNode {
		s.Record.Begin(log, resources...)
	}
}

// EndRecord records the result of the command, if that has changed something.
func (s *Session) EndRecord(result error) {
	if !s.Record.HasEvent() || s.DryRun {
		return
	}
	if log, isNode := s.findEventLog(); isNode {
		s.Record.End(log, result)
	}
}

// findEventLog also serves a command that opens no tree. Such a command can run on a machine that is no node.
func (s *Session) findEventLog() (log eventlog.Dir, isNode bool) {
	if s.Tree != nil {
		return s.EventLog(), true
	}
	root, _ := RootDir(s.Env, s.Root)
	node, err := NodeName(s.Env, s.Node)
	if err == nil {
		_, err = s.Env.FS.Lstat(filepath.Join(root, schema.Address.Of(node).Path))
	}
	return eventlog.At(s.Env.FS, root, node), err == nil
}

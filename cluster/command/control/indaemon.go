package control

import (
	"log/slog"

	"mars/cluster/command/rules"
	"mars/internal/sys/logkey"
	"mars/symlinktree"
)

// InDaemon returns a session in which marsd applies batches to its own tree. Its messages go to log.
func InDaemon(command string, tree *symlinktree.Tree, env Env, log *slog.Logger) *Session {
	opt := DefaultOptions()
	opt.Root = tree.Root()
	opt.Node = tree.Node()
	opt.Host = tree.Node()
	env.Getenv = func(string) string { return "" }
	s := New(command, opt, env.WithDefaults(), logObserver{log})
	s.Tree = tree
	return s.Quietly()
}

// Reopen returns a copy of the session that reads the tree from the disk, as marsadm does. marsd needs it for
// operations that wait, because they read directories again and again.
func (s *Session) Reopen() (*Session, error) {
	sub := *s
	sub.Host, sub.begin = "", s.Env.Clock()
	return &sub, sub.Open(rules.Access{})
}

// Fork returns a session with its own view of the tree, for one of many parts of a command that run in parallel. Each
// part rereads only its own directories. The time that the command has waited for unreachable peers counts for all
// parts.
func (s *Session) Fork() (*Session, error) {
	sub, err := s.Reopen()
	sub.begin = s.begin
	return sub, err
}

// logObserver writes the messages of a session to the log of marsd.
type logObserver struct{ log *slog.Logger }

func (o logObserver) Notify(s *Session, kind Kind, text string) {
	write := o.log.Debug
	if kind == Warning {
		write = o.log.Warn
	}
	write(s.Command+": "+text, logkey.Resource, string(s.Res))
}

func (logObserver) Wait(*Session, string) (update func(string), done func()) {
	return func(string) {}, func() {}
}

func (logObserver) Confirm([]string) error { return nil }

package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"mars/internal/sys/wait"
)

var (
	optWatch = spanOption(0, time.Second, option{name: "watch", value: "SECONDS", implied: "2", repeated: replaces,
		help: "refresh the output at this interval (2)"})
	watchCopy = optWatch.withHelp("follow the sync until it is complete (2)")
)

// minWatch is the shortest pause of --watch.
const minWatch = 50 * time.Millisecond

// watch calls show periodically until it is interrupted. On a terminal each output replaces the last one, else it follows after a line
// with the time.
func (s *session) watch(ctx context.Context, every time.Duration, show func(context.Context) error) error {
	every = max(every, minWatch)
	out := s.out
	for first := true; ; first = false {
		s.frame(ctx, show, out, every, first)
		if wait.Sleep(ctx, every) != nil {
			return nil
		}
		if _, err := s.Tree.Rescan(); err != nil {
			s.Detail("look at the tree: %v", err)
		}
	}
}

// frame prints the output of show, including its warnings and errors.
func (s *session) frame(ctx context.Context, show func(context.Context) error, out *lineWriter, every time.Duration, first bool) {
	screen := s.env.OutTerminal && !s.opt.json
	var b strings.Builder
	saved := s.err
	s.out = newLineWriter(&b).onTerminal(out.terminal)
	if screen {
		s.err = s.out
	}
	if err := show(ctx); err != nil {
		report(s.err, err)
	}
	s.out, s.err = out, saved
	text := b.String()
	switch stamp := s.env.Now().Format("2006-01-02 15:04:05"); {
	case screen:
		start := "\x1b[H"
		if first {
			start = "\x1b[2J" + start
		}
		head := fmt.Sprintf("every %s on %s: marsadm %s   %s\n\n", every, s.Node, s.Command, stamp)
		// Every line clears the rest of its old text, and the end clears the rest of the screen.
		text = start + strings.ReplaceAll(head+text, "\n", "\x1b[K\n") + "\x1b[J"
	case !s.opt.json:
		text = "---- " + stamp + "\n" + text
	}
	out.writeRaw(text)
}

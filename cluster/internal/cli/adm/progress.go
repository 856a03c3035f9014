package adm

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"mars/cluster/internal/role/roleops"
	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// progress shows what a command waits for if that takes longer than a second: on a terminal in one line, else only with --watch.
type progress struct {
	s      *session
	what   string
	begin  time.Time
	looked time.Time // when state was read
	state  string    // of the resource
	shown  string
}

func (s *session) newProgress(what string) *progress {
	return &progress{s: s, what: what, begin: time.Now()}
}

func (p *progress) update(missing string) {
	now, every := time.Now(), time.Second
	line := p.s.env.Terminal && p.s.err.prefix == "" // several workers would overwrite each other
	if !line {
		every = max(p.s.followInterval, minWatch)
	}
	if now.Sub(p.begin) < time.Second || !line && p.s.followInterval == 0 {
		return
	}
	if now.Sub(p.looked) >= every {
		p.state, p.looked = p.s.activity(), now
		if !line && p.state != "" && p.state != p.shown {
			p.s.print("%s: %s\n", p.s.Res, p.state)
			p.shown = p.state
		}
	}
	if !line {
		return
	}
	text := fmt.Sprintf("%s waiting until %s: ", status.HumanSeconds(now.Sub(p.begin).Seconds()), p.what)
	if p.state != "" {
		text = fmt.Sprintf("%s %s: %s", status.HumanSeconds(now.Sub(p.begin).Seconds()), p.s.Res, p.state)
	} else {
		text += missing
	}
	// A line that is wrapped could not be cleared.
	if r, width := []rune(printable(text)), terminalWidth(p.s.err.w); len(r) >= width {
		text = string(r[:width-1])
	}
	if text != p.shown {
		p.s.err.writeRaw("\r\033[K" + p.s.err.escaped(text))
		p.shown = text
	}
}

func (p *progress) done() {
	if p.shown != "" && p.s.env.Terminal && p.s.err.prefix == "" {
		p.s.err.writeRaw("\r\033[K")
	}
}

// activity describes a long operation of the resource, like a full sync, with the time left. It is empty if there is none.
func (s *session) activity() string {
	if s.Res == "" || slices.Contains(withTarget, s.Command) {
		return ""
	}
	c := &s.context(string(s.Res)).Context
	r := c.Report(c.Host)
	if s.Command == "verify" && r.Verify != nil {
		return r.Verify.Progress
	}
	if sync := r.Sync; r.Kind == "member" && sync.Rest > 0 && r.Role != "Primary" && r.Active.Sync {
		text := fmt.Sprintf("full sync %.0f %% %s %s left", 100*sync.Progress(), progressBar(sync.Progress(), 12), size(sync.Rest))
		if sync.Remaining != nil {
			text += ", " + span(*sync.Remaining) + " at " + rate(sync.Rate)
		}
		return text
	}
	for _, f := range c.Findings(r) {
		if hasAnyPrefix(f.Name, "primary-in-use", "primary-retires", "primary-syncing", "primary-recovering", "sync-",
			"not-consistent", "fetch-", "replay-running", "replay-stalled", "detaching") {
			return f.Problem
		}
	}
	return ""
}

// progressBar draws the share part, from 0 to 1, as a bar of width characters.
func progressBar(part float64, width int) string {
	done := int(part * float64(width))
	if done >= width {
		return "[" + strings.Repeat("=", width) + "]"
	}
	return "[" + strings.Repeat("=", done) + ">" + strings.Repeat(".", width-done-1) + "]"
}

func terminalWidth(w io.Writer) int {
	if f, ok := w.(*os.File); ok {
		if size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ); err == nil && size.Col > 0 {
			return int(size.Col)
		}
	}
	return pageWidth
}

// followCopy shows the copy that a command has started until it is complete. If the command is interrupted, the copy continues.
func (j *job) followCopy(ctx context.Context) error {
	ctx = j.Unlimited(ctx)
	begin := time.Now()
	dirs := []string{j.Res.Dir(), schema.StatusDir.Of(j.Res, j.Host).Path, schema.TodoDir.Of(j.Res, j.Host).Path}
	err := j.Await(ctx, j.Where(), "the copy is complete", dirs, func(*symlinktree.Snapshot) (bool, string) {
		return roleops.IsConsistent(j.Session, true)
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("not waiting any longer, the copy goes on: %w", context.Cause(ctx))
	case err != nil:
		return err
	}
	j.print("%s is complete on %s after %s\n", j.Res, j.Host, span(time.Since(begin).Seconds()))
	return nil
}

package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"mars/cluster/command/control"
	"mars/cluster/command/ops"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// waitProgress shows what a command waits for if that takes longer than a second: on a terminal in one line, else only with --watch.
type waitProgress struct {
	s       *session
	what    string
	measure control.Measure
	meters  map[string]*wording.ProgressMeter // by the name of the work
	now     func() time.Time
	begin   time.Time
	looked  time.Time // when state was read
	state   string    // of the resource
	printed string
}

func (s *session) newProgress(what string, measure control.Measure) *waitProgress {
	return &waitProgress{s: s, what: what, measure: measure, meters: map[string]*wording.ProgressMeter{}, now: time.Now, begin: time.Now()}
}

func (p *waitProgress) update(missing string) {
	now := p.now()
	every := time.Second
	board := p.s.err.board
	if board == nil {
		every = max(p.s.followInterval, minWatch)
	}
	if now.Sub(p.begin) < time.Second || (board == nil && p.s.followInterval == 0) {
		return
	}
	if now.Sub(p.looked) >= every {
		p.state, p.looked = p.activity(now), now
		text := p.state
		if p.measure != nil {
			text = cmp.Or(text, missing)
		}
		if board == nil && text != "" && text != p.printed {
			p.s.dialogue().write(fmt.Sprintf("%s: %s\n", p.s.Res, text))
			p.printed = text
		}
	}
	if board != nil {
		board.set(p, p.line(now, missing, terminalWidth(board.w)-1))
	}
}

// line returns at most width characters, because a wrapped line could not be erased. The amounts are cut last.
func (p *waitProgress) line(now time.Time, missing string, width int) string {
	head := wording.HumanSeconds(now.Sub(p.begin).Seconds()) + " "
	if p.s.Res != "" {
		head += string(p.s.Res) + ": "
	}
	text := head + cmp.Or(p.state, missing)
	if p.state == "" {
		waiting := head + "waiting until " + p.what
		detailed := waiting + ": " + missing
		if missing == "" {
			text = waiting
		} else if len(detailed) <= width {
			text = detailed
		}
	}
	runes := []rune(printable(text))
	return string(runes[:min(len(runes), width)])
}

func (p *waitProgress) done() {
	if board := p.s.err.board; board != nil {
		board.set(p, "")
	}
}

// activity describes the work that the wait depends on, or what holds it up. It is empty if neither is known.
func (p *waitProgress) activity(now time.Time) string {
	if p.s.Res == "" || p.s.Tree == nil {
		return ""
	}
	c := &p.s.context(string(p.s.Res)).Context
	measure := p.measure
	if measure == nil {
		measure = control.CatchUp(c.Host)
	}
	if w := measure(c); w.Name != "" {
		meter := cmp.Or(p.meters[w.Name], new(wording.ProgressMeter))
		p.meters[w.Name] = meter
		if w.Total == 0 {
			return w.Name + ": " + meter.Backlog(now, w.Rest)
		}
		return w.Name + ": " + meter.Text(now, w.Total-w.Rest, w.Total)
	}
	if p.measure != nil {
		return ""
	}
	for _, f := range c.Findings(c.Report(c.Host)) {
		if hasAnyPrefix(f.Name, "primary-in-use", "primary-retires", "primary-syncing", "primary-recovering",
			"primary-awaits-contact", "sync-", "not-consistent", "fetch-", "replay-running", "replay-stalled", "detaching") {
			return f.Problem
		}
	}
	return schema.Message.Of(p.s.Res, c.Host, "inf-resize").Get(c.Tree).Text
}

func terminalWidth(w io.Writer) int {
	if f, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return width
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
		return ops.IsConsistent(j.Session, true)
	})
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("stopped waiting, but the copy continues: %w", context.Cause(ctx))
	case err != nil:
		return err
	}
	j.print("%s is complete on %s after %s\n", j.Res, j.Host, span(time.Since(begin).Seconds()))
	return nil
}

func hasAnyPrefix(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(s, p) })
}

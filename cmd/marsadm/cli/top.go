package cli

import (
	"context"
	"errors"
	"sync"
	"time"

	tea "charm.land/bubbletea/v2"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cluster/status/trend"
)

func topVerbs() []verb {
	return []verb{{
		name: "top", suggestFor: "iostat monitor",
		help: "show the status live, with graphs of write rate and lag",
		about: "The up and down keys select a resource, Enter explains its state, s changes the sort order, / " +
			"filters by name, and q quits. The graphs show the last minutes, as marsd has recorded them. " +
			"--watch=SECONDS sets the refresh interval.",
		example:  "marsadm top",
		options:  uses(optWatch.withHelp("time between two updates (2)"), limitOptions),
		readOnly: true, unlimited: true, check: refuseJSON, run: topVerb,
	}}
}

// topInterval is the time between two updates of `top` without --watch.
const topInterval = 2 * time.Second

func refuseJSON(s *session, _ []string) error {
	if s.opt.json {
		return &refusal.UsageError{Reason: "top is for terminals", Hint: "marsadm status --json --watch prints the same for programs"}
	}
	return nil
}

func topVerb(ctx context.Context, s *session, _ []string) error {
	if !s.env.OutTerminal {
		return refusal.New("marsadm status --watch works everywhere", "it needs a terminal")
	}
	src := &topSource{s: s}
	if _, err := src.load(ctx); err != nil {
		return err
	}
	m := &top{source: src, every: topInterval, page: *s.newPage(true)}
	if optWatch.of(s) > 0 {
		m.every = max(optWatch.of(s), minWatch)
	}
	m.ctx = ctx
	_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(s.env.Stdin), tea.WithOutput(s.out.w)).Run()
	if errors.Is(err, tea.ErrProgramKilled) && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// topSource reads the tree for `top`.
type topSource struct {
	mu    sync.Mutex
	s     *session
	trend *trend.Trend
	read  time.Time // when trend was read
}

// topData is what `top` shows at one time.
type topData struct {
	sum   *status.Summary
	trend *trend.Trend
	at    time.Time
	err   error
}

func (t *topSource) load(ctx context.Context) (topData, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, err := t.s.Tree.Rescan(); err != nil {
		t.s.Detail("look at the tree: %v", err)
	}
	l := topData{at: t.s.env.Now()}
	if t.trend == nil || l.at.Sub(t.read) >= trend.Step/2 {
		// Without this file there are no curves.
		t.trend, _ = trend.Read(t.s.env.FS, t.s.Tree.Root(), t.s.Node)
		t.read = l.at
	}
	l.trend = t.trend
	l.sum, l.err = t.s.summary(ctx, "all")
	return l, l.err
}

// why explains a resource as `marsadm why` does.
func (t *topSource) why(res string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &t.s.withLimits(res).Context
	if !status.IsMember(c.Tree, res, c.Host) {
		if p := c.Designated(); status.IsMember(c.Tree, res, p) {
			c.Host = p
		}
	}
	r := c.Report(c.Host)
	return whyText(r, reasons(c, causes(c, r)), t.s.showsLinks())
}

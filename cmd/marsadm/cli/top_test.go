package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	tea "charm.land/bubbletea/v2"

	"mars/cluster/status"
	"mars/cluster/status/trend"
)

// fakeTop is a cluster of 60 resources: one is syncing and one has a split brain.
type fakeTop struct{ err error }

func (f fakeTop) why(res string) string {
	return res + " on hosta is Primary\n\nproblem: odd \x1b[31m text\naction:  marsadm why " + res + "\n"
}

func (f fakeTop) load(context.Context) (topData, error) {
	if f.err != nil {
		return topData{err: f.err}, f.err
	}
	lag, rest := 2.5, int64(3<<20)
	sum := &status.Summary{Nodes: []status.NodeSummary{{Host: "hosta", State: "alive"}, {Host: "hostb", State: "silent", NewsAge: &lag}},
		Problems: []status.Problem{{Level: "CRITICAL", Resources: []string{"r30"}, Text: "split brain: " + strings.Repeat("both have written ", 9)}}}
	for i := range 60 {
		a := status.ReplicaState{WriteRate: int64(i) << 10}
		b := status.ReplicaState{DiskState: "UpToDate", ReplicationState: "Replaying"}
		r := status.ResourceSummary{Resource: fmt.Sprintf("r%d", i), Level: "OK",
			Members: []status.MemberSummary{{Host: "hosta", Primary: true, State: &a}, {Host: "hostb", Lag: &lag, Rest: &rest, State: &b}}}
		switch i {
		case 20:
			b.Sync = status.ProgressReport{Size: 4, Rest: 1, Remaining: &lag}
		case 30:
			r.Level, r.Split = "CRITICAL", []string{"hosta", "hostb"}
		}
		sum.Resources = append(sum.Resources, r)
	}
	return topData{sum: sum, trend: &trend.Trend{}, at: base}, nil
}

func press(m *top, keys ...string) {
	special := map[string]rune{"down": tea.KeyDown, "up": tea.KeyUp, "end": tea.KeyEnd, "enter": tea.KeyEnter, "esc": tea.KeyEscape, "pgdown": tea.KeyPgDown}
	for _, k := range keys {
		msg := tea.KeyPressMsg{Code: special[k]}
		if msg.Code == 0 {
			msg = tea.KeyPressMsg{Code: rune(k[0]), Text: k}
		}
		m.Update(msg)
	}
}

func TestTop(t *testing.T) {
	m := &top{source: fakeTop{}, every: time.Second, page: page{all: true, node: "hosta"}}
	m.Update(tea.WindowSizeMsg{Width: 80, Height: 24})
	m.Update(m.load())
	screen := func(what string, want ...string) {
		t.Helper()
		got := m.render()
		lines := strings.Split(got, "\n")
		if len(lines) != 24 || widest(lines) > 80 || strings.Contains(got, "\x1b") {
			t.Errorf("%s: %d lines, %d columns:\n%s", what, len(lines), widest(lines), got)
		}
		for _, w := range want {
			if !strings.Contains(got, w) {
				t.Errorf("%s: %q is missing:\n%s", what, w, got)
			}
		}
	}
	screen("start", "2 nodes, 60 resources: 1 critical problem", "hostb unreachable for 2.5 s", "CRITICAL r30: split brain: both", "\nr30  ", "split brain\nr0 ", "order: problems", "WRITES  TREND ")
	press(m, "enter")
	screen("why", "r30 on hosta is Primary", `odd \x1b[31m text`, "Esc back")
	press(m, "esc", "s")
	screen("by writes", "order: writes", "59 KiB/s")
	press(m, "end")
	screen("last", "\nr0 ")
	press(m, "/", "r", "2", "0", "enter")
	screen("filtered", "filter: r20", "\nr20 ", "sync 75 %, 2.5 s left")
	press(m, "esc", "/", "x")
	screen("nothing", "no resources")
	press(m, "down", "esc")
	if _, cmd := m.Update(tea.KeyPressMsg{Code: 'q', Text: "q"}); cmd == nil {
		t.Error("q does not quit")
	} else if _, ok := cmd().(tea.QuitMsg); !ok {
		t.Error("q does not quit")
	}
	m.source = fakeTop{errors.New("no tree")}
	m.Update(m.load())
	if got := m.render(); got != "ERROR: no tree" {
		t.Errorf("the screen is %q, want the error alone", got)
	}
}

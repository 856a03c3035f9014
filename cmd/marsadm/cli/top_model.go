package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"

	"mars/cluster/status"
)

// top is the state of `marsadm top`: its data, and what the user has chosen.
type top struct {
	ctx    context.Context
	source interface {
		load(context.Context) (topData, error)
		why(res string) string
	}
	every         time.Duration
	page          page
	width, height int

	data     topData
	selected string // resource
	order    int    // index in orders
	filter   string
	typing   bool   // the filter is being typed
	detail   string // text that is shown instead of the table; empty: none
	scroll   int    // first line of detail that is shown
}

// orders are the sort orders of the table.
var orders = []struct {
	name string
	less func(a, b status.ResourceSummary) int
}{
	{"problems", func(a, b status.ResourceSummary) int { return cmp.Compare(b.Severity(), a.Severity()) }},
	{"writes", func(a, b status.ResourceSummary) int { return cmp.Compare(writesOf(b), writesOf(a)) }},
	{"lag", func(a, b status.ResourceSummary) int { return cmp.Compare(lagOf(b), lagOf(a)) }},
	{"name", func(status.ResourceSummary, status.ResourceSummary) int { return 0 }},
}

func writesOf(r status.ResourceSummary) (n int64) {
	for _, m := range r.Members {
		if m.Primary && m.State != nil {
			n += m.State.WriteRate
		}
	}
	return n
}

// lagOf returns the largest lag of a replica. For an unreachable replica that is at least the time since its last
// heartbeat.
func lagOf(r status.ResourceSummary) (lag float64) {
	for _, m := range r.Members {
		switch {
		case m.Lag != nil:
			lag = max(lag, *m.Lag)
		case m.Silent && m.NewsAge != nil:
			lag = max(lag, *m.NewsAge)
		}
	}
	return lag
}

// tick is the message that it is time for new data.
type tick struct{}

func (m *top) Init() tea.Cmd { return m.load }

func (m *top) load() tea.Msg {
	l, _ := m.source.load(m.ctx) // the data include the error
	return l
}

// Update handles a key, new data or a new size.
func (m *top) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
	case topData:
		m.data = msg
		return m, tea.Tick(m.every, func(time.Time) tea.Msg { return tick{} })
	case tick:
		return m, m.load
	case tea.KeyPressMsg:
		return m.key(msg)
	}
	return m, nil
}

func (m *top) key(k tea.KeyPressMsg) (tea.Model, tea.Cmd) {
	name := k.String()
	switch {
	case name == "ctrl+c":
		return m, tea.Quit
	case m.typing:
		m.typeFilter(name, k.Text)
		return m, nil
	case m.detail != "":
		m.readDetail(name)
		return m, nil
	}
	switch name {
	case "q":
		return m, tea.Quit
	case "esc":
		m.filter = ""
	case "up", "k":
		m.move(-1)
	case "down", "j":
		m.move(1)
	case "pgup":
		m.move(-m.height / 2)
	case "pgdown", "space":
		m.move(m.height / 2)
	case "home":
		m.move(-1 << 30)
	case "end":
		m.move(1 << 30)
	case "s":
		m.order = (m.order + 1) % len(orders)
	case "/":
		m.typing = true
	case "enter", "w":
		if list := m.list(); len(list) > 0 {
			m.detail, m.scroll = m.source.why(list[m.index(list)].Resource), 0
		}
	}
	return m, nil
}

func (m *top) typeFilter(name, text string) {
	switch name {
	case "enter":
		m.typing = false
	case "esc":
		m.typing, m.filter = false, ""
	case "backspace":
		if r := []rune(m.filter); len(r) > 0 {
			m.filter = string(r[:len(r)-1])
		}
	default:
		m.filter += text
	}
}

func (m *top) readDetail(name string) {
	switch name {
	case "up", "k":
		m.scroll--
	case "down", "j":
		m.scroll++
	case "pgup":
		m.scroll -= m.height / 2
	case "pgdown", "space":
		m.scroll += m.height / 2
	default:
		m.detail = ""
	}
	m.scroll = max(0, m.scroll)
}

// list returns the resources that match the filter, in the chosen order.
func (m *top) list() []status.ResourceSummary {
	if m.data.sum == nil {
		return nil
	}
	list := slices.DeleteFunc(slices.Clone(m.data.sum.Resources), func(r status.ResourceSummary) bool {
		return !strings.Contains(r.Resource, m.filter) &&
			!slices.ContainsFunc(r.Members, func(h status.MemberSummary) bool { return h.Host == m.filter })
	})
	slices.SortStableFunc(list, orders[m.order].less)
	return list
}

// index returns the index of the selected resource in a list, 0 if it is not there.
func (m *top) index(list []status.ResourceSummary) int {
	return max(0, slices.IndexFunc(list, func(r status.ResourceSummary) bool { return r.Resource == m.selected }))
}

func (m *top) move(by int) {
	if list := m.list(); len(list) > 0 {
		m.selected = list[min(max(0, m.index(list)+by), len(list)-1)].Resource
	}
}

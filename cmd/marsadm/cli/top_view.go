package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"

	"mars/cluster/status"
	"mars/cluster/status/trend"
	"mars/internal/format/wording"
)

// topCurve is the time that a curve covers. It is longer if the steps would be shorter than those of the recorded history.
const topCurve = 5 * time.Minute

const reverse = "\x1b[7m"

// View draws the screen.
func (m *top) View() tea.View {
	v := tea.NewView(m.render())
	v.AltScreen = true
	return v
}

func (m *top) render() string {
	width, height := cmp.Or(m.width, m.page.columns()), cmp.Or(m.height, 24)
	switch {
	case m.data.err != nil:
		return "ERROR: " + printable(m.data.err.Error())
	case m.data.sum == nil:
		return "looking at the cluster..."
	case m.detail != "":
		return m.renderDetail(width, height)
	}
	p := m.page
	p.headline(m.data.sum)
	lines := []string{strings.TrimSpace(p.b.String()) + m.data.at.Format("   15:04:05"), m.nodes(&m.page)}
	lines = append(lines, m.problems(width, max(1, height/6))...)
	lines = append(lines, "")
	footer := "↑↓ choose  Enter why  s order: " + orders[m.order].name + "  / filter  q quit"
	if m.page.ascii {
		footer = strings.Replace(footer, "↑↓", "up/down", 1)
	}
	if m.typing || m.filter != "" {
		footer = "filter: " + printable(m.filter) + "   Esc shows all"
		if m.typing {
			footer = "filter: " + printable(m.filter) + "_   Enter keeps it, Esc shows all"
		}
	}
	rows, first, last := m.table(width)
	space := max(2, height-len(lines)-1) // lines for the table, with its heading
	from := 1
	if last >= space {
		from = min(first, last-space+2)
	}
	shown := append([]string{rows[0]}, rows[from:min(len(rows), from+space-1)]...)
	for len(shown) < space {
		shown = append(shown, "")
	}
	return strings.Join(append(append(lines, shown...), m.page.paint(bold, footer)), "\n")
}

// nodes returns the states of all nodes in one line.
func (m *top) nodes(p *page) string {
	var out []string
	for _, n := range m.data.sum.Nodes {
		state := nodeState(n)
		if n.Emergency > 0 {
			state = cell{fmt.Sprintf("%s, emergency level %d", state.text, n.Emergency), red}
		}
		out = append(out, p.paint(state.colour, printable(n.Host)+" "+state.text))
	}
	return strings.Join(out, "   ")
}

// problems returns the worst problems, a line each. An incident also has its loss and its action.
func (m *top) problems(width, most int) (lines []string) {
	list := m.data.sum.Fold()
	for i, x := range list {
		if i == most && len(list) > most+1 {
			return append(lines, fmt.Sprintf("and %d more", len(list)-most))
		}
		if x.Incident != nil {
			p := page{colour: m.page.colour, node: m.page.node, width: width}
			p.problem(x, true)
			lines = append(lines, strings.Split(strings.TrimSpace(p.b.String()), "\n")...)
			continue
		}
		text := printable(x.Text)
		if len(x.Resources) > 0 {
			text = printable(manyNames(x.Resources, 2)) + ": " + text
		}
		if r := []rune(text); len(r) > width-len(x.Level)-1 {
			text = string(r[:max(0, width-len(x.Level)-4)]) + "..."
		}
		lines = append(lines, m.page.paint(levelColours[x.Level], x.Level)+" "+text)
	}
	return lines
}

// table returns a heading and a line for each replica. The lines of the selected resource are those from first to last.
func (m *top) table(width int) (lines []string, first, last int) {
	list := m.list()
	if len(list) == 0 {
		return []string{"no resources", ""}, 1, 1
	}
	chosen := list[m.index(list)].Resource
	draw := func(marks int) []string {
		p := m.page
		p.width = width
		t := table{page: &p, head: []string{"RESOURCE", "PRIMARY", ">WRITES", "TREND", "REPLICA", "LAG", "STATE"}, optional: []int{1}}
		for _, r := range list {
			if r.Resource == chosen {
				first = len(t.rows) + 1
			}
			m.resource(&t, r, marks, r.Resource == chosen)
			if r.Resource == chosen {
				last = len(t.rows)
			}
		}
		t.write()
		return strings.Split(strings.TrimSuffix(p.b.String(), "\n"), "\n")
	}
	// The rest of the width is for the two curves.
	marks := (width - widest(draw(0))) / 2
	return draw(max(4, min(marks, 30))), first, last
}

func (m *top) resource(t *table, r status.ResourceSummary, marks int, chosen bool) {
	name := cell{r.Resource, levelColours[r.Level]}
	if chosen {
		name.colour += reverse
	}
	curve := func(host string, now float64, value func(trend.Sample) float64) cell {
		if marks == 0 {
			return cell{}
		}
		list := m.data.trend.Curve(trend.Series{Resource: r.Resource, Host: host}, m.data.at,
			max(trend.Step, topCurve/time.Duration(marks)), marks)
		top := max(now, highest(value, list))
		return cell{m.page.curve(list[:marks-1], value, top) + m.page.curve([]trend.Sample{{Known: true}},
			func(trend.Sample) float64 { return now }, top), cyan}
	}
	first := make([]cell, 4)
	primaries, replicas := 0, 0
	for _, x := range r.Members {
		if x.Primary {
			primaries++
			first = []cell{{}, {strings.TrimSpace(first[1].text + " " + x.Host), ""}, {rate(writesOf(r)), ""},
				curve(x.Host, float64(writesOf(r)), func(s trend.Sample) float64 { return float64(s.Write) })}
		}
	}
	if primaries == 0 {
		first[1] = cell{"none", yellow}
	}
	first[0] = name
	for _, x := range r.Members {
		if x.Primary {
			continue
		}
		replicas++
		lag := cell{}
		if x.Lag != nil {
			lag = curve(x.Host, *x.Lag, func(s trend.Sample) float64 { return s.Lag })
		}
		t.add(append(first, cell{x.Host, ""}, lag, m.page.replicaState(r, x))...)
		first = make([]cell, 4)
	}
	if replicas == 0 {
		t.add(append(first, cell{"none", yellow}, cell{}, cell{})...)
	}
}

// renderDetail returns the screen with the text about one resource.
func (m *top) renderDetail(width, height int) string {
	var lines []string
	for l := range strings.Lines(m.detail) {
		if l == "\n" {
			lines = append(lines, "")
			continue
		}
		label, text := "", printable(strings.TrimSpace(l))
		if word, rest, ok := strings.Cut(text, ": "); ok && !strings.Contains(word, " ") { // whyText aligns labels in the same way
			label, text = fmt.Sprintf("%-9s", word+":"), rest
		}
		lines = append(lines, strings.Split(strings.TrimSuffix(wording.Wrap(label, text, strings.Repeat(" ", len(label)), width), "\n"), "\n")...)
	}
	m.scroll = min(m.scroll, max(0, len(lines)-height+1))
	lines = lines[m.scroll:min(len(lines), m.scroll+height-1)]
	for len(lines) < height-1 {
		lines = append(lines, "")
	}
	return strings.Join(append(lines, m.page.paint(bold, "Esc back")), "\n")
}

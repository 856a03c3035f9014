package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/internal/sys/lists"
)

// Limits of the output. Nagios reads its first 4,096 bytes and ignores performance data that are cut off.
const (
	pluginBytes   = 4096 - 1
	perfdataBytes = 3000
	problemBytes  = 400 // of one problem
)

// text returns the output of the monitoring plugin: a line with the worst problem and the performance data, then a line for each problem,
// the worst first. fine is the text if there is no problem.
func (k *checker) text(fine string) string {
	worst := k.worst()
	list := slices.Clone(k.problems)
	slices.SortStableFunc(list, func(a, b problem) int { return cmp.Compare(b.sev, a.sev) })
	first := fine
	if len(list) > 0 {
		first = list[0].line()
		if n := len(list) - 1; n > 0 {
			first += fmt.Sprintf(" (and %d more)", n)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "MARS %s - %s | %s\n", worst, first, perfdata(k.fittingMeasures()))
	lines := lists.Map(list, func(p problem) string { return p.Level + ": " + p.line() + "\n" })
	if b.Len()+len(strings.Join(lines, "")) > pluginBytes {
		lines = grouped(list)
	}
	for i, line := range lines {
		rest := fmt.Sprintf("%d more kinds of problems: marsadm check --json\n", len(lines)-i)
		room := pluginBytes - b.Len() - len(line)
		isLast := i == len(lines)-1
		if room < 0 || (room < len(rest) && !isLast) {
			b.WriteString(rest)
			break
		}
		b.WriteString(line)
	}
	return b.String()
}

// grouped returns a line for each kind of problem, with the text of the first resource and the names of some others.
func grouped(list []problem) []string {
	type kind struct{ level, condition string }
	var order []kind
	first, others := make(map[kind]problem), make(map[kind][]string)
	for _, p := range list {
		k := kind{p.Level, p.Condition}
		if _, seen := first[k]; !seen {
			order, first[k] = append(order, k), p
		} else if p.Resource != first[k].Resource {
			others[k] = append(others[k], p.Resource)
		}
	}
	lines := make([]string, len(order))
	for i, k := range order {
		lines[i] = k.level + ": " + first[k].line()
		if also := slices.Compact(others[k]); len(also) > 0 {
			lines[i] += " (also " + manyNames(also, 3) + ")"
		}
		lines[i] += "\n"
	}
	return lines
}

// cutAt shortens a text to at most n bytes.
func cutAt(s string, n int) string {
	const dots = "..."
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:max(0, n-len(dots))], "") + dots
}

// line returns the problem in one line, without the character that begins the performance data.
func (p problem) line() string { return cutAt(pluginLine(p.Resource, p.Text), problemBytes) }

func pluginLine(res, text string) string {
	if res != "" {
		text = res + ": " + text
	}
	return printable(strings.ReplaceAll(text, "|", "/"))
}

// fittingMeasures returns the measures that fit into the output: all of them; or the lag of each resource and sums of the rest; or only
// sums and the largest lag. The choice depends on names and not on values, so that graphs have no gaps.
func (k *checker) fittingMeasures() []measure {
	all := k.measures
	for _, each := range []func(measure) bool{
		func(measure) bool { return true },
		func(m measure) bool { return m.res == "" || m.kind == lagMeasure },
		func(m measure) bool { return m.res == "" },
	} {
		if list := summed(all, each); sizeOf(list) <= perfdataBytes {
			return list
		}
	}
	return nil // does not happen: a node has few measures of its own
}

// summed returns the measures that keep accepts, and replaces the others by one for all resources: the largest time, or the sum of bytes.
func summed(all []measure, keep func(measure) bool) []measure {
	var out, sums []measure
	for _, m := range all {
		if keep(m) {
			out = append(out, m)
			continue
		}
		i := slices.IndexFunc(sums, func(s measure) bool { return s.kind == m.kind })
		switch {
		case i < 0:
			m.Label, m.res = m.kind, ""
			if m.Unit == "B" {
				m.Warn, m.Crit = nil, nil // the limits are for one resource
			}
			sums = append(sums, m)
		case m.Unit == "B":
			sums[i].Value += m.Value
		default:
			sums[i].Value = max(sums[i].Value, m.Value)
		}
	}
	return append(out, sums...)
}

// sizeOf returns the length of the performance data if every number is large.
func sizeOf(list []measure) (n int) {
	numbers := map[string]string{"B": "1099511627776", "s": "86400.123", "%": "99.999"}
	for _, m := range list {
		n += len(" ''=;;") + len(m.Unit) + len(numbers[m.Unit]) + len(m.Label) + len(m.limit(m.Warn)) + len(m.limit(m.Crit))
	}
	return n
}

// limit returns a threshold in the form of the plugin interface: N means that 0 to N is good, N: that N and more is good.
func (m measure) limit(f *float64) string {
	if f == nil {
		return ""
	}
	text := strconv.FormatFloat(*f, 'f', -1, 64)
	if m.falling {
		text += ":"
	}
	return text
}

// perfdata returns the measures as 'label'=value[unit];[warn];[crit].
func perfdata(list []measure) string {
	parts := make([]string, len(list))
	for i, m := range list {
		value := strconv.FormatFloat(float64(int64(m.Value*1000+0.5))/1000, 'f', -1, 64)
		parts[i] = fmt.Sprintf("'%s'=%s%s;%s;%s", m.Label, value, m.Unit, m.limit(m.Warn), m.limit(m.Crit))
	}
	return strings.Join(parts, " ")
}

// checkFailed reports to the monitoring system that the check itself has failed.
func checkFailed(out *lineWriter, err error) int {
	text := pluginLine("", err.Error())
	if hint := refusal.Hint(err); hint != "" {
		text += " (" + hint + ")"
	}
	out.write("MARS UNKNOWN - " + text + "\n")
	return int(status.Undecided)
}

package macro

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/status"
	"mars/internal/format/schema"
	"mars/internal/format/value"
	"mars/internal/format/wording"
)

// SplitLines returns the message about a split brain or an unknown history, nil if there is neither.
func (c *Context) SplitLines(s status.Split) []string {
	switch {
	case s.Unknown:
		return []string{fmt.Sprintf("history of resource '%s' unknown: %s", c.Res, s.Reason)}
	case !s.Found:
		return nil
	}
	after := cmp.Or(s.After, "(no common position known)")
	age := ""
	if rep, err := value.ParseReplay(after + ",0"); err == nil {
		if st := c.ForkStamp(rep); st > 0 {
			age = " age ~" + wording.HumanSeconds(c.Age(st).Seconds())
		}
	}
	out := []string{fmt.Sprintf("SPLIT BRAIN of resource '%s' after logfile '%s'%s", c.Res, after, age)}
	sides := c.SplitSides()
	heard := func(h string) bool { return h == c.Node || h == c.Designated() || !c.Silent(h) }
	for _, side := range sides {
		if len(sides) == 2 && !slices.ContainsFunc(side, heard) {
			out[0] += fmt.Sprintf(", if '%s' comes back as it was", side[0])
		}
	}
	for i, h := range []string{s.Host1, s.Host2} {
		amount := []int64{s.Amount1, s.Amount2}[i]
		line := fmt.Sprintf("   host%d = '%s'%s logfile_amount='%d' (%s)",
			i+1, h, c.splitRole(h), amount, wording.HumanNumber(float64(amount)))
		if at := slices.IndexFunc(sides, func(side []string) bool { return slices.Contains(side, h) }); at >= 0 {
			line += sameSide(sides[at], h)
			sides = slices.Delete(sides, at, at+1)
		}
		out = append(out, line)
	}
	for i, side := range sides {
		out = append(out, fmt.Sprintf("   host%d = '%s'%s%s", i+3, side[0], c.splitRole(side[0]), sameSide(side, side[0])))
	}
	return out
}

// sameSide names the members of a side other than host.
func sameSide(side []string, host string) string {
	others := slices.DeleteFunc(slices.Clone(side), func(m string) bool { return m == host })
	if len(others) == 0 {
		return ""
	}
	return " with '" + strings.Join(others, "', '") + "'"
}

func (c *Context) splitRole(h string) string {
	var b strings.Builder
	if schema.IsPrimary.Of(c.Resource(), h).Get(c.Tree) {
		if h == c.Node {
			b.WriteString(" primary")
		} else {
			b.WriteString(" reported-primary")
		}
	}
	if !schema.Address.Of(h).Exists(c.Tree) {
		b.WriteString(" unconfigured IP")
	}
	switch k := c.Contact(h); {
	case h == c.Node:
	case !k.Heard:
		b.WriteString(" unreachable")
	case k.Silence > c.Window:
		b.WriteString(" interrupted ~" + wording.HumanSeconds(k.Silence.Seconds()))
	}
	return b.String()
}

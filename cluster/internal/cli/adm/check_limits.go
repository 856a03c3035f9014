package adm

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/internal/cli/macro"
	"mars/cluster/status"
	"mars/internal/format/input"
)

var (
	optCheckLag    = limitOption("lag", status.DefaultLimits().Lag, "seconds that a secondary may be behind (300:3600)")
	optCheckRest   = limitOption("rest", status.DefaultLimits().Rest, "bytes of log that may wait for replay (1G:10G)")
	optCheckSilent = limitOption("silent", status.DefaultLimits().Silent, "seconds without contact with a host (60:300)")
	optCheckUsed   = limitOption("used", status.DefaultLimits().Used, "fill level of the tree's filesystem in percent (70:85)")
	optCheckFree   = limitOption("free", status.DefaultLimits().Free, "bytes left there (8G:4G, at most 10%:5% of it)")

	limitOptions = uses(optCheckLag, optCheckRest, optCheckSilent, optCheckUsed, optCheckFree)
)

// limitOption returns the option --check-NAME.
func limitOption(name string, standard status.Limit, help string) *typedOption[status.Limit] {
	return newOption(standard, func(text string) (status.Limit, error) { return parseLimit(name, text) },
		option{name: "check-" + name, value: "WARN:CRIT", repeated: replaces, help: help})
}

func (s *session) limits() status.Limits {
	l := status.DefaultLimits()
	l.Lag, l.Rest, l.Silent = optCheckLag.of(s), optCheckRest.of(s), optCheckSilent.of(s)
	l.Used, l.Free = optCheckUsed.of(s), optCheckFree.of(s)
	return l
}

// withLimits is context for a command that rates problems by limitOptions.
func (s *session) withLimits(res string) *macro.Context {
	c := s.context(res)
	c.Limits = new(s.limits())
	return c
}

// parseLimit reads WARN:CRIT.
func parseLimit(name, text string) (status.Limit, error) {
	w, c, ok := strings.Cut(text, ":")
	warn, err1 := parseThreshold(name, w)
	crit, err2 := parseThreshold(name, c)
	if err := cmp.Or(err1, err2); ok && err != nil {
		return status.Limit{}, err
	}
	if falling := name == "free"; !ok || falling && warn < crit || !falling && warn > crit {
		return status.Limit{}, fmt.Errorf("%q is not WARN:CRIT, two numbers of which CRIT is the worse one", text)
	}
	return status.Limit{Warn: warn, Crit: crit}, nil
}

// parseThreshold returns seconds, bytes or percent, as the limit of that name counts.
func parseThreshold(name, text string) (float64, error) {
	if n, ok := input.Number(text); ok { // it may exceed every span and size, so that it is never reached
		return n, nil
	}
	switch name {
	case "used":
		return input.Percent(text)
	case "rest", "free":
		n, err := input.Size(text, input.BinaryAndDecimal)
		return float64(n), err
	}
	span, err := input.SpanIn(text, time.Second)
	return span.Seconds(), err
}

// storedLimits turns NAME=WARN:CRIT[,...] into the text of the link, which has seconds and bytes.
func storedLimits(text string) (string, error) {
	var parts []string
	given := make(map[string]status.Limit)
	number := func(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, pair, _ := strings.Cut(part, "=")
		name = input.Key(name)
		if new(status.Limits).Set(name+"=0:0") != nil {
			return "", refusal.Usage("%q is not NAME=WARN:CRIT with NAME lag, rest or silent", part)
		}
		l, err := parseLimit(name, pair)
		if err != nil {
			return "", refusal.Usage("%s: %v", name, err)
		}
		if before, twice := given[name]; twice && before != l {
			return "", refusal.Usage("%s is given twice, with different values", name)
		}
		given[name], parts = l, append(parts, name+"="+number(l.Warn)+":"+number(l.Crit))
	}
	if len(parts) == 0 {
		return "", refusal.Usage("no limit is given")
	}
	return strings.Join(parts, ","), nil
}

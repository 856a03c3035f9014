package adm

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"mars/cluster/internal/admin/refusal"
	"mars/cluster/status"
	"mars/internal/format/input"
)

// limitFlag returns the option --check-NAME.
func limitFlag(to *status.Limit, name string) pflag.Value {
	return input.NewFlag(to, "limits", func(text string) (status.Limit, error) { return parseLimit(name, text) },
		func(status.Limit) string { return "" })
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

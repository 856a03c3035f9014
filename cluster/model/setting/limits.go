package setting

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"mars/cluster/model/refusal"
	"mars/internal/format/input"
)

// Limit has the thresholds from which a value is reported.
type Limit struct{ Warn, Crit float64 }

func parseLimits(words []string) (t Text, err error) {
	if text := strings.Join(words, ","); input.Key(text) != "default" && !IsOff(text) {
		t.Stored, err = storedLimits(text)
	}
	return t, err
}

// ParseLimit reads WARN:CRIT.
func ParseLimit(name, text string) (Limit, error) {
	w, c, ok := strings.Cut(text, ":")
	warn, err1 := parseThreshold(name, w)
	crit, err2 := parseThreshold(name, c)
	if err := cmp.Or(err1, err2); ok && err != nil {
		return Limit{}, err
	}
	reversed := warn > crit
	if name == "free" { // less is worse
		reversed = warn < crit
	}
	if !ok || reversed {
		return Limit{}, fmt.Errorf("%q is not WARN:CRIT, two numbers of which CRIT is the worse one", text)
	}
	return Limit{Warn: warn, Crit: crit}, nil
}

// parseThreshold returns seconds, bytes or percent, as the limit of that name counts.
func parseThreshold(name, text string) (float64, error) {
	if n, ok := input.Number(text); ok { // it may exceed every duration and size, so that it is never reached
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
	given := make(map[string]Limit)
	number := func(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, pair, _ := strings.Cut(part, "=")
		name = input.Key(name)
		if name != "lag" && name != "rest" && name != "silent" {
			return "", refusal.Usage("%q is not NAME=WARN:CRIT with NAME lag, rest or silent", part)
		}
		l, err := ParseLimit(name, pair)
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

package status

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"mars/internal/format/schema"
)

// Limit has the two thresholds of a number, for a warning and for a critical state.
type Limit struct{ Warn, Crit float64 }

// Rising rates a number of which more is worse.
func (l Limit) Rising(n float64) Severity {
	switch {
	case n >= l.Crit:
		return Critical
	case n >= l.Warn:
		return Warning
	}
	return Info
}

// Falling rates a number of which less is worse.
func (l Limit) Falling(n float64) Severity { return Limit{-l.Warn, -l.Crit}.Rising(-n) }

// Limits has the thresholds that reports use.
type Limits struct {
	Lag    Limit // seconds that a secondary is behind
	Rest   Limit // bytes of log not yet replayed
	Silent Limit // seconds without a heartbeat of a host
	Used   Limit // percent of the tree's file system
	Free   Limit // free bytes there; less is worse
	// FreePart limits the default of Free to a percentage of the file system, so that a small one is not critical
	// because of its size.
	FreePart Limit
}

// DefaultLimits returns the limits of `marsadm check`.
func DefaultLimits() Limits {
	return Limits{Lag: Limit{300, 3600}, Rest: Limit{1 << 30, 10 << 30}, Silent: Limit{60, 300},
		Used: Limit{70, 85}, Free: Limit{8 << 30, 4 << 30}, FreePart: Limit{10, 5}}
}

// ResourceLimits returns the thresholds for the resource: those of the context where they differ from the defaults,
// else those of the resource.
func (c *Context) ResourceLimits() *Limits {
	l := DefaultLimits()
	if c.Res != "" {
		_ = l.Set(schema.CheckLimits.Of(c.Resource()).Get(c.Tree)) // invalid text changes nothing
	}
	if c.Limits == nil {
		return &l
	}
	given, standard := *c.Limits, DefaultLimits()
	own, others := l.named(), standard.named()
	for name, limit := range given.named() {
		if *limit == *others[name] {
			*limit = *own[name]
		}
	}
	return &given
}

// named returns the thresholds that can be set per resource.
func (l *Limits) named() map[string]*Limit {
	return map[string]*Limit{"lag": &l.Lag, "rest": &l.Rest, "silent": &l.Silent}
}

// Set changes thresholds by a text NAME=WARN:CRIT[,...], in seconds and bytes. If it returns an error, nothing has
// changed.
func (l *Limits) Set(text string) error {
	changed := *l
	for part := range strings.SplitSeq(text, ",") {
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		warn, crit, _ := strings.Cut(value, ":")
		w, err1 := strconv.ParseFloat(warn, 64)
		c, err2 := strconv.ParseFloat(crit, 64)
		limit := changed.named()[name]
		if limit == nil || err1 != nil || err2 != nil || !(w >= 0 && w <= c) {
			return fmt.Errorf("%q is not NAME=WARN:CRIT with NAME lag, rest or silent and two numbers, the larger one last", part)
		}
		*limit = Limit{w, c}
	}
	*l = changed
	return nil
}

// FreeOf returns the limit for the free space of total bytes: the configured one, by default the smaller one of Free
// and FreePart.
func (l Limits) FreeOf(total float64) Limit {
	if l.Free != DefaultLimits().Free {
		return l.Free
	}
	part := func(percent float64) float64 { return math.Floor(percent / 100 * total) }
	return Limit{min(l.Free.Warn, part(l.FreePart.Warn)), min(l.Free.Crit, part(l.FreePart.Crit))}
}

package main

import (
	"strings"
	"unicode"
)

// This file has the form of each value. A schema must never refuse what marsadm accepts, so it leaves ranges and the
// relations between keys to marsadm validate.

// Regular expressions for texts. They use only what both ECMAScript and Go know.
var (
	off      = words("off", "no", "none", "false")
	on       = words("on", "yes", "true")
	onOrOff  = anyOf(on, off, words("t", "f", "0", "1"))
	count    = `\+?([0-9_]+|0[xXoObB][0-9a-fA-F_]+)`
	size     = `[0-9]+(\.[0-9]+)?\s*([KMGTP]?(iB|ib|B|b|i)?)`
	duration = `\+?(0+(\.0*)?|[0-9]+:[0-5][0-9]:[0-5][0-9]|([0-9.]+\s*` + timeUnit + `\s*)+)`
	timeUnit = words("ns", "us", "µs", "μs", "ms", "msec", "milliseconds?", "s", "secs?", "seconds?", "m", "mins?", "minutes?",
		"h", "hrs?", "hours?", "d", "days?", "w", "weeks?")
	name = `\w[\w.-]*`
)

func anyOf(patterns ...string) string { return "(" + strings.Join(patterns, "|") + ")" }

// words matches each of some words in any letter case, for which JSON Schema has no flag.
func words(list ...string) string {
	var pattern strings.Builder
	for _, r := range strings.Join(list, "|") {
		if 'a' <= r && r <= 'z' {
			pattern.WriteString("[" + string(r) + string(unicode.ToUpper(r)) + "]")
		} else {
			pattern.WriteRune(r)
		}
	}
	return "(" + pattern.String() + ")"
}

// form describes the plain values of a key or an option.
type form struct {
	text    string // the pattern of a text; "": each one
	numbers bool   // it can be any number from 0. Otherwise only 0 is one, which needs no unit
	isTrue  bool   // it can be true, which YAML 1.1 also makes of on and yes. Each value can be false, for off
	isList  bool   // it can be a list of several words
}

// The forms that several values have.
var (
	switchForm   = form{text: onOrOff, numbers: true, isTrue: true}
	countForm    = form{text: anyOf(count, off), numbers: true}
	sizeForm     = form{text: size, numbers: true}
	durationForm = form{text: anyOf(duration, off)}
	limitForm    = form{text: anyOf(duration, off, words("default"))}
	programForm  = form{text: name, numbers: true}
	anyForm      = form{numbers: true, isTrue: true, isList: true}
)

// forms has the form of each value, by its path in package desired.
var forms = map[string]form{
	"block-size":    sizeForm,
	"copies":        {text: anyOf(count, off, words("manual")), numbers: true},
	"pool":          anyForm,
	"spread":        anyForm,
	"replace-after": durationForm,
	"sync-mode":     {text: anyOf(off, words("async", "sync", "near")+`([\s,].*)?`), isList: true},
	"sync-durable":  switchForm,

	"auto-failover":            {text: anyOf(onOrOff, words("pause")), numbers: true, isTrue: true},
	"auto-failover.max-loss":   durationForm,
	"auto-failover.after":      durationForm,
	"auto-failover.drop-after": durationForm,
	"auto-failover.to":         anyForm,
	"auto-failover.min-copies": countForm,

	"auto-resync":     switchForm,
	"follow":          switchForm,
	"activation":      switchForm,
	"checksums":       switchForm,
	"verify-interval": durationForm,
	"check-limits":    {text: anyOf(off, words("default"), `.*=.*`), isList: true},
	"rpo":             durationForm,
	"rto":             durationForm,

	"rehearse":           durationForm,
	"rehearse.check":     programForm,
	"rehearse.timeout":   limitForm,
	"retention":          durationForm,
	"retention.daily":    countForm,
	"retention.max-size": {text: anyOf(size, off), numbers: true},
	"archive":            anyForm,
	"archive.keep":       durationForm,
	"archive.daily":      countForm,
	"archive.lock":       durationForm,
	"archive.interval":   durationForm,

	"filesystem":    {text: anyOf(off, words("ext4", "xfs"))},
	"mount":         {text: anyOf(off, `(/+`+name+`)+/*`)},
	"mount.options": {isList: true},
	"mount.owner":   {text: name + `(:` + name + `)?`, numbers: true, isTrue: true},
	"units":         anyForm,
	"address":       {text: anyOf(off, `.*/[0-9]+[\s,]*`), isList: true},

	"health-check":                 programForm,
	"health-check.every":           limitForm,
	"health-check.timeout":         limitForm,
	"health-check.restart-timeout": limitForm,
}

// schema returns the schema of the values. marsadm takes a list with one item for that item.
func (f form) schema() *node {
	n := f.scalar()
	n.Type = append(n.Type, "array")
	if !f.isList {
		n.MaxItems = 1
		n.Items = f.scalar()
	}
	return n
}

func (f form) scalar() *node {
	n := &node{Type: []string{"string", "number", "boolean"}, Minimum: new(0)}
	if f.text != "" {
		n.Pattern = `^\s*` + f.text + `\s*$`
	}
	if !f.numbers {
		n.Maximum = new(0)
	}
	if !f.isTrue {
		n.Not = &node{Enum: []any{true, "true", "yes", "on"}}
	}
	return n
}

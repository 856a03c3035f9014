package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"mars/cluster/status/trend"
)

// record writes a history of two hours: hostb was behind for some minutes, and marsd was down for some.
func record(t *testing.T, r *rig) {
	t.Helper()
	w, _, err := trend.Open(r.env.FS, r.root, r.node)
	must(t, err)
	defer func() { must(t, w.Close()) }()
	a, b := trend.Series{Resource: "r0", Host: "hosta"}, trend.Series{Resource: "r0", Host: "hostb"}
	add := func(ago time.Duration, writes int64, lag float64, events ...trend.Event) {
		t.Helper()
		at := base.Add(-ago)
		for i := range events {
			events[i].Time, events[i].Resource = at, "r0"
		}
		must(t, w.Append(at, map[trend.Series]trend.Sample{a: {Known: true, Write: writes}, b: {Known: true, Lag: lag, Behind: int64(lag) * writes, Replay: writes}}, events))
	}
	add(2*time.Hour, 1<<20, 1, trend.Event{Host: "hosta", Kind: trend.RoleChanged, Text: "hosta is primary"})
	add(40*time.Minute, 8<<20, 30, trend.Event{Host: "hostb", Kind: trend.FellBehind, Condition: "replica-behind", Text: "hostb fell behind"})
	add(32*time.Minute, 4<<20, 2, trend.Event{Host: "hostb", Kind: trend.CaughtUp, Condition: "replica-behind", Text: "hostb caught up"})
	must(t, w.Append(base.Add(-10*time.Minute), map[trend.Series]trend.Sample{a: {}, b: {}}, nil))
	add(2*time.Minute, 0, 0, trend.Event{Host: "hostb", Kind: trend.ProblemFound, Condition: "message", Text: "odd \x1b[31m text"})
}

func TestHistory(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	if got, want := r.run("history", "r0").out, "r0: no history on hosta: marsd has not recorded anything yet\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	record(t, r)
	r.vars["LANG"] = "de_DE.UTF-8"
	const want = `r0, recorded on hosta since 2026-11-23 10:00:00

HOST           LAST HOUR        LAST DAY                      USUAL       MOST
hosta  writes  ▂▂▂▂▂██▅▅▅▅▅▅ ▁                        ▂▄  1.0 MiB/s  8.0 MiB/s
hostb  lag     ▂▂▂▂▂██▂▂▂▂▂▂ ▁                        ▂█      1.0 s       30 s

EVENTS
2026-11-23 10:00:00  hosta is primary
2026-11-23 11:20:00  hostb fell behind
2026-11-23 11:28:00  hostb caught up
2026-11-23 11:58:00  odd \x1b[31m text
`
	if got := r.run("history", "r0").out; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	r.vars["LANG"] = "C"
	if got := r.run("history", "r0").out; strings.ContainsFunc(got, func(c rune) bool { return c > 127 }) {
		t.Errorf("with LANG=C the output is not ASCII:\n%s", got)
	}
	var doc historyDocument
	must(t, json.Unmarshal([]byte(r.run("history", "r0", "--json").out), &doc))
	if h := doc.Resources[0]; len(h.Events) != 4 || len(h.Members) != 2 || h.Members[0].Usual.MaxWrite != 8<<20 || len(h.Members[1].Hour) != 60 || h.Members[1].Hour[25].Lag != 30 {
		t.Errorf("the JSON document has %+v", h)
	}
}

package plan

import (
	"maps"
	"testing"

	"mars/internal/format/schema"
	"mars/logfile"
)

// Copied data is valid only with a source that has its position in its history, also if the copy was complete and the
// device was enlarged.
func TestCopiedUpTo(t *testing.T) {
	end := logfile.Position{Log: log(1, "a"), Offset: 400}
	for _, c := range []struct {
		name  string
		links map[string]string
		want  logfile.Position
	}{
		{"nothing is copied", map[string]string{"syncstatus-b": "0", "syncpos-b": "log-000000001-a,400,0"}, logfile.Position{}},
		{"unfinished", map[string]string{"syncstatus-b": "2048", "syncsource-b": "a,log-000000001-a,300"}, logfile.Position{Log: log(1, "a"), Offset: 300}},
		{"consistent, then enlarged", map[string]string{"size": "8192", "syncpos-b": "log-000000001-a,100,0"}, logfile.Position{}},
		{"primary from the start, then enlarged", map[string]string{"size": "8192"}, logfile.Position{}},
		{"complete and not yet consistent, then enlarged", map[string]string{"size": "8192", "syncpos-b": "log-000000001-a,300,100"}, end},
		{"... and marsd was killed before it removed the link of the source", map[string]string{"size": "8192", "syncpos-b": "log-000000001-a,300,100", "syncsource-b": "a,log-000000001-a,300"}, end},
	} {
		links := maps.Clone(base)
		maps.Copy(links, c.links)
		in := ReadMemberState(snapshot(t, links), "r0", "b")
		if got, matters := in.CopiedUpTo(); got != c.want || matters != !got.Log.IsZero() {
			t.Errorf("%s: %v %v, want %v", c.name, got, matters, c.want)
		}
	}
}

func TestCopiedLink(t *testing.T) {
	for v, want := range map[string]schema.Source{
		"a,log-000000001-b,7": {From: "a", UpTo: logfile.Position{Log: log(1, "b"), Offset: 7}},
		"a":                   {From: "a"}, // by an older release
		"a,log-1-b,7":         {From: "a"},
		"":                    {},
	} {
		if got := schema.SyncSource.Of("r0", "b").Parse(v).V; got != want {
			t.Errorf("%q: %+v, want %+v", v, got, want)
		} else if !got.UpTo.Log.IsZero() && got.String() != v {
			t.Errorf("%+v is formatted as %q", got, got.String())
		}
	}
}

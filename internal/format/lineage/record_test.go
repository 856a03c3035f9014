package lineage

import (
	"strings"
	"testing"
	"time"

	"mars/internal/format/logrecord"
)

func name(seq int, host string) logrecord.Name { return logrecord.Name{Seq: seq, Host: host} }

func at(seq int, host string, offset int64) logrecord.Position {
	return logrecord.Position{Log: name(seq, host), Offset: offset}
}

// stored are values of links of log 5 in format v1. Later releases have to read them in the same way.
var stored = map[string]Link{
	"v1 id=00000000000000ab version=": {Record: Record{ID: 0xab}},
	"v1 id=9f86d081884c7d65 prev=log-000000004-a-b,8192,1b4f0e9851971998 version=d,log-000000004-a-b,8192:": {
		Record: Record{ID: 0x9f86d081884c7d65, Prev: LogPoint{at(4, "a-b", 8192), 0x1b4f0e9851971998}}, Version: "d,log-000000004-a-b,8192:"},
	"v1 id=0000000000000001 prev=log-000000002-a,100,0000000000000000 gap version=": {Record: Record{ID: 1, Prev: LogPoint{at(2, "a", 100), 0}, Gap: true}},
	"v1 id=0000000000000001 prev=log-000000004-b,0,0000000000000000 data=log-000000003-a,7,0000000000000002 version=": {
		Record: Record{ID: 1, Prev: LogPoint{at(4, "b", 0), 0}, Data: LogPoint{at(3, "a", 7), 2}}},
}

func TestLinkText(t *testing.T) {
	for text, want := range stored {
		if got := want.String(); got != text {
			t.Errorf("written as %q, want %q", got, text)
		}
		for _, text := range []string{text, text + " later=1"} {
			if got, err := ParseLink(name(5, "a"), text); err != nil || got != want {
				t.Errorf("%q is read as %+v, %v", text, got, err)
			}
		}
	}
}

func TestBadLinks(t *testing.T) {
	for text, cause := range map[string]string{
		"":                              "want v1",
		"v2 id=0000000000000001":        "want v1",
		"v1 gap":                        "want an identity",
		"v1 id=1":                       "16 hex digits",
		"v1 id=0000000000000001 prev=x": "LOG,OFFSET",
		"v1 id=0000000000000001 prev=log-000000004-a,-1,0000000000000001": "LOG,OFFSET",
		"v1 id=0000000000000001 prev=log-000000005-b,10,0000000000000001": "cannot precede",
	} {
		if _, err := ParseLink(name(5, "a"), text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v, want an error with %q", text, err, cause)
		}
	}
}

func FuzzParseLink(f *testing.F) {
	for text := range stored {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		link, err := ParseLink(name(5, "a"), text)
		if err != nil {
			return
		}
		if again, err := parseRecord(name(5, "a"), link.Record.String()); err != nil || again != link.Record {
			t.Errorf("%q: %+v is read again as %+v, %v", text, link.Record, again, err)
		}
	})
}

func TestLongestRecordFits(t *testing.T) {
	longest := LogPoint{at(logrecord.MaxSeq, strings.Repeat("h", 63), 1<<63-1), 1}
	if n := len(Record{ID: 1, Prev: longest, Gap: true, Data: longest}.String()) + 7 + logrecord.Overhead; n > MaxEncoded {
		t.Errorf("a record can have %d bytes, MaxEncoded is %d", n, MaxEncoded)
	}
}

func TestContradicts(t *testing.T) {
	begun := time.Unix(100, 0)
	link := Link{Record: Record{ID: 1}, Stamp: begun}
	for _, c := range []struct {
		name  string
		first First
		link  Link
		want  bool
	}{
		{"same identity", First{Record{ID: 1}, begun.Add(-time.Second)}, link, false},
		{"other identity", First{Record{ID: 2}, begun.Add(time.Second)}, link, true},
		{"no link", First{Record{ID: 2}, begun}, Link{}, false},
		{"no record and no link", First{Stamp: begun}, Link{}, false},
		{"unreadable", First{}, link, false},
		{"an older release used the name before", First{Stamp: begun.Add(-time.Second)}, link, true},
		{"an older release has continued the empty log", First{Stamp: begun.Add(time.Second)}, link, false},
	} {
		if got := c.first.Contradicts(c.link); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

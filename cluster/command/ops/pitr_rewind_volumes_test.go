package ops

import (
	"strings"
	"testing"

	"mars/internal/format/volume"
	"mars/logfile"
)

func TestRewindWarnings(t *testing.T) {
	at := logfile.Position{Log: logfile.Name{Seq: 5, Host: "a"}}
	for _, c := range []struct {
		layout string
		size   int64
		want   string // the start of the only warning
	}{
		{"8192", 8192, ""},
		{"8192", 4096, "the device had 4"},
		{"volumes=:4096+wal:4096", 8192, ""},
		{"volumes=:4096+wal:4096", 4096, "db.wal did not exist"},
		{"volumes=:4096+wal:4096+:4096", 8192, "db had 4"},
		{"volumes=:4096+-log-000000006-a:4096", 8192, "a volume that existed"},
		{"volumes=:4096+-log-000000005-a:4096", 8192, ""},
		{"volumes=:4096+-log-000000006-a:4096", 4096, ""},
		{"volumes=:4096+-:4096", 8192, "a volume that may have existed"},
	} {
		l, err := volume.Parse(c.layout)
		got := rewindWarnings("db", l, c.size, at)
		if err != nil || len(got) != min(1, len(c.want)) || !strings.HasPrefix(strings.Join(got, ""), c.want) {
			t.Errorf("%s with %d bytes then: %q, %v; want %q", c.layout, c.size, got, err, c.want)
		}
	}
}

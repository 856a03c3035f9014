package plan

import (
	"testing"

	"mars/internal/format/volume"
	"mars/logfile"
)

func TestLayoutRecords(t *testing.T) {
	const (
		with     = "volumes=:4096+wal:4096"
		replaced = "volumes=:4096+-log-000000002-a:4096+wal:4096"
	)
	// tree has members that know layout records. Its links are relative to the resource.
	tree := func(own, published string, extra ...string) map[string]string {
		m := map[string]string{"actual-b/replica-size": own, "size": published}
		for i := 0; i < len(extra); i += 2 {
			m[extra[i]] = extra[i+1]
		}
		return m
	}
	atRecord := func(own, record string, zeroed int64) func(*Facts) {
		return func(f *Facts) {
			f.LayoutRecord, f.Zeroing.Ready = volume.ParseRecord("layout:"+record), zeroed
			if own != "" {
				f.Layout, _ = volume.Parse(own)
				f.Size, f.Disks = f.Layout.Size(), map[string]int64{volume.First: 4096, "wal": 4096}
			}
		}
	}
	complete := []string{"syncstatus-b", "8192", "todo-b/volume-disk-wal", "4096,copy,/dev/wal"}
	grown := []string{"grown-by-zeroes", "4096,8192"}
	primary := []string{"primary", "b", "actual-a/is-primary", "0", "replay-b", "log-000000002-b,50,0", "version-000000002-b", version(2, "b", 50, v1),
		"syncstatus-b", "8192", "syncstatus-a", "4096", "actual-a/replica-size", "4096", "grown-by-zeroes", "4096,8192"}
	grownPrimary := func(logged logfile.Position) func(*Facts) {
		return func(f *Facts) { leading(f); f.Size, f.LayoutLogged = 8192, logged }
	}
	for _, r := range []row{
		{"a link only announces a volume", tree("4096", with), nil, ""},
		{"the record adds it", tree("4096", with), atRecord("", with, 0), "reshape to " + with + " leads=false"},
		{"but not before the link", tree("4096", "4096"), atRecord("", with, 0), ""},
		{"the link counts if replay needs the new part", tree("4096", with), func(f *Facts) { f.Zeroing.ReplayWaits = true }, "reshape to " + with + " leads=false"},
		{"a replaced volume stays", tree(with, replaced, complete...), atRecord(with, "", 0), ""},
		{"until its removal", tree(with, replaced, complete...), atRecord(with, "volumes=:4096+-:4096", 0), "reshape to volumes=:4096+-:4096 leads=false"},
		{"a zeroed part waits for its record", tree("4096", "8192", grown...), atRecord("", "", 8192), ""},
		{"a record waits for the zeroes", tree("4096", "8192", grown...), atRecord("", "8192", 0), ""},
		{"then the replica grows", tree("4096", "8192", grown...), atRecord("", "8192", 8192), "mark zeroed to 8192"},
		{"a new primary takes a prepared volume without its record", tree("4096", with, "primary", "b", "actual-a/is-primary", "0",
			"todo-b/volume-disk-wal", "4096,equal,/dev/wal"), nil, "stop-fetch; reshape to " + with + " leads=false"},
		{"a takeover applies a record that no link announces", tree("4096", "4096", "primary", "b", "todo-b/accept-loss", "log-000000001-a,500"),
			atRecord("", with, 0), "reshape to " + with + " leads=false"},
		{"a primary writes the record that a member lacks", tree("8192", "8192", primary...), grownPrimary(logfile.Position{}), "log layout"},
		{"once", tree("8192", "8192", primary...), grownPrimary(logfile.Position{Log: logfile.Name{Seq: 2, Host: "b"}, Offset: 50}), ""},
	} {
		t.Run(r.name, r.run)
	}
}

package plan

import (
	"fmt"
	"testing"
)

// withRoom adds the links of a host that has room for some MiB of logs, in a file system of 1 GiB with 64 resources.
func withRoom(links map[string]string, host string, mib int64, short bool) map[string]string {
	dir := "../actual-" + host
	return with(links, dir+"/log-room", fmt.Sprintf(`{"bytes":%d,"total":%d,"short":%t,"resources":64}`, mib<<20, 1<<30, short))
}

func TestLogSize(t *testing.T) {
	const (
		rotate = "rotate log-000000003-b"
		purge  = "purge 1 logs up to log-000000001-a everywhere=true"
	)
	written := func(mib int64, more ...func(*Facts)) func(*Facts) {
		size := func(f *Facts) {
			f.LogSize = mib << 20
			f.RotateSize = DefaultRotateSize
			f.Alive = map[string]bool{"a": true, "c": true}
		}
		return withSpace(level(0), append([]func(*Facts){size}, more...)...)
	}
	setting := func(mib int64) func(*Facts) { return func(f *Facts) { f.RotateSize = mib << 20 } }
	limited := func(mib int64) func(*Facts) {
		return func(f *Facts) { f.LogLimit = &LimitLog{Size: mib << 20} }
	}
	away := func(f *Facts) { f.Alive = nil }
	keepsMuch := func(f *Facts) { f.Logs[0].Size = 4 << 30 }
	rewinds := func(f *Facts) {
		f.Withheld = true
		f.Exported = false
	}
	large := withRoom(primaryTree(nil), "b", 1024, false)
	small := withRoom(large, "c", 128, false)
	short := withRoom(large, "c", 128, true)
	behind := with(short, "replay-c", "log-000000001-a,50,0")
	replayed := thirdLog("replay-a", "log-000000003-a,0,0", "replay-c", "log-000000003-a,0,0")
	follows := func(f *Facts) {
		inThirdLog(f)
		f.Space.Level = 0
		f.RotateSize = DefaultRotateSize
	}
	for _, r := range []row{
		{"below a sixteenth of the room", large, written(63), ""},
		{"a sixteenth of the room", large, written(64), rotate},
		{"the smallest room counts", small, written(8), rotate},
		{"... also while its member is away", small, written(8, away), rotate},
		{"... unless very many logs are kept", small, written(8, keepsMuch), ""},
		{"a member without any room causes no tiny logs", withRoom(behind, "c", 0, true), written(3), ""},
		{"a smaller setting holds", small, written(2, setting(2)), rotate},
		{"a larger setting holds", small, written(39, setting(40)), ""},
		{"... until space is short", behind, written(8, setting(40)), rotate},
		{"only on demand", small, written(63, setting(0)), ""},
		{"... until the log takes half of a room", small, written(64, setting(0)), rotate},
		{"... and replayed logs stay while space is short", short, written(1, setting(0)), ""},
		{"... until a member reaches a level", with(short, "../actual-c/emergency", "1"), written(1, setting(0)), purge},
		{"a member is short of space", short, written(1), purge},
		{"... but is away", short, written(1, away), ""},
		{"... and the log exceeds the share of its resource", short, written(2), purge + "; " + rotate},
		{"... but the member still needs an older one", behind, written(2), ""},
		{"the primary keeps less than its share for another member", withRoom(behind, "b", 1024, true), written(1, away), ""},
		{"... and then more", withRoom(behind, "b", 1024, true), written(2, away), rotate},
		{"... but has very many logs", withRoom(behind, "b", 1024, true), written(2, away, keepsMuch), ""},
		{"a secondary keeps more than its share for another member", withRoom(behind, "a", 1024, true), written(2), rotate},
		{"the engine gets the size", small, written(0, limited(0)), "limit log to 8388608"},
		{"... once", small, written(0, limited(8)), ""},
		{"a rewind has no limit", small, written(9, limited(8), rewinds), "limit log to 0"},
		{"a secondary keeps its copies", withRoom(replayed, "b", 128, false), follows, ""},
		{"... until its space is short", withRoom(replayed, "b", 128, true), follows, "purge 2 logs up to log-000000002-a everywhere=false"},
		{"... unless logs are rotated on demand", withRoom(replayed, "b", 128, true), all(follows, setting(0)), ""},
	} {
		t.Run(r.name, r.run)
	}
}

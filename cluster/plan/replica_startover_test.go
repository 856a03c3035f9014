package plan

import "testing"

func TestDecideStartsOver(t *testing.T) {
	noFetch := func(f *Facts) { f.Fetch = nil }
	for _, r := range []row{
		{"an incomplete replica begins after the gap", linksAfterGap(), noFetch, "start over at log-000000015-a of a"},
		{"stop everything that uses the disk first", linksAfterGap(), func(f *Facts) { f.Syncing = "a" }, "stop-fetch; stop-sync"},
		{"not while the source is in emergency mode", linksAfterGap("actual-a/is-emergency", "1", "syncstatus-b", "0"), noFetch, "say:inf-sync-start"},
		{"complete, and the sync end is after the gap", linksAfterGap("syncstatus-b", "4096", "syncpos-b", "log-000000015-a,5,0"), noFetch, "start over at log-000000015-a of a"},
		{"... or before it, where it can be reached", linksAfterGap("syncstatus-b", "4096", "syncpos-b", "log-000000001-a,90,0"), noFetch, "say:err-log-not-contiguous"},
		{"not while the sync is paused", linksAfterGap("todo-b/sync", "0", "syncstatus-b", "0"), noFetch, ""},
		{"a complete and consistent replica is kept as an old version of the device", linksAfterGap("syncstatus-b", "4096"), noFetch, "say:err-log-not-contiguous"},
	} {
		t.Run(r.name, r.run)
	}
}

// linksAfterGap returns the links after emergency mode of a, which now writes log 15. b is before the gap.
func linksAfterGap(more ...string) map[string]string {
	return with(map[string]string{"replay-a": "log-000000015-a,0,9", "version-000000014-a": hole14, "version-000000015-a": version(15, "a", 9, hole14), "syncstatus-b": "1024"}, more...)
}

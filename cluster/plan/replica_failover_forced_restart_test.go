package plan

import "testing"

// marsd has crashed in a forced failover, after it has begun its log and before its position has named that log.
func TestInterruptedFailoverRows(t *testing.T) {
	begun := func(accepted string) map[string]string {
		return map[string]string{
			"primary": "b", "actual-a/is-primary": "0", "todo-b/accept-loss": accepted,
			"version-000000001-a": version(1, "a", 300, ""), "version-000000002-a": version(2, "a", 9, version(1, "a", 300, "")),
			"replay-a": "log-000000002-a,9,0", "lineage-000000002-b": lineageLink(100), "version-000000002-b": version(2, "b", 0, version(1, "a", 100, "")),
		}
	}
	written := func(f *Facts) {
		f.Fetch, f.Logs = nil, append(f.Logs, LogFact{Name: log(2, "b"), Size: 500})
	}
	for _, r := range []row{
		{"the failover is repeated", begun("log-000000002-b,0"), func(f *Facts) { f.Fetch, f.Mode = nil, ModeIdle }, "start logging log-000000003-b"},
		{"the log has writes", begun("log-000000001-a,100"), written, "next log-000000002-b"},
		{"both", begun("log-000000002-b,0"), written, "next log-000000002-b"},
	} {
		t.Run(r.name, r.run)
	}
}

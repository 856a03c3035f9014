package plan

import "testing"

// TestTakeoverRows: only the link accept-loss lets a designated member give up writes. Paused fetch does not.
func TestTakeoverRows(t *testing.T) {
	idle := func(f *Facts) { f.Mode, f.Fetch = ModeIdle, nil }
	lacks := map[string]string{"primary": "b", "version-000000001-a": version(1, "a", 300, "")}
	with := func(pairs ...string) map[string]string {
		links := merged(lacks, nil)
		for i := 0; i < len(pairs); i += 2 {
			links[pairs[i]] = pairs[i+1]
		}
		return links
	}
	const accept, here = "todo-b/accept-loss", "log-000000001-a,100"
	for _, r := range []row{
		{"paused fetch accepts no loss", with("todo-b/connect", "0", "actual-a/is-primary", "0"), idle, "say:inf-primary; replay true"},
		{"paused fetch passes over no primary", with("todo-b/connect", "0"), idle, "say:inf-primary; replay true"},
		{"paused fetch, and nothing is missing", with("todo-b/connect", "0", "actual-a/is-primary", "0", "version-000000001-a", version(1, "a", 100, "")), idle, "start logging log-000000002-b"},
		{"the loss is accepted, and fetch is on", with(accept, here), idle, "start logging log-000000002-b"},
		{"a running fetch ends", with(accept, here), nil, "stop-fetch; replay false"},
		{"a broken link accepts nothing", with(accept, "yes", "todo-b/connect", "0"), idle, "say:inf-primary; replay true"},
		{"the order of released versions", with("todo-b/connect", "", "userspace/last-primary", "b"), idle, "start logging log-000000002-b"},
		{"the old primary need not know the designation", with(accept, here, "actual-a/known-order", "1.000000000"), idle, "start logging log-000000002-b"},
		{"another survivor has to: it may run a failover, too", with(accept, here, "actual-c/known-order", "1.000000000"), idle, "say:inf-primary; replay true"},
		{"the old primary has just started", with(accept, here), func(f *Facts) { idle(f); f.Unheard = "a" }, "say:inf-primary"},
	} {
		t.Run(r.name, r.run)
	}
}

package plan

import (
	"testing"

	"mars/logfile"
)

func TestDamagedEnd(t *testing.T) {
	found := func(f *Facts) { f.DamagedEnd = logfile.Position{Log: log(1, "a"), Offset: 60} }
	const refetch = "refetch log-000000001-a at 60"
	runRows(t, []row{
		{"found", nil, found, refetch},
		{"before another transition", map[string]string{"todo-b/attach": "0"}, found, refetch + "; stop-fetch"},
		{"after a failure", nil, all(found, afterFailure), refetch + "; say:err-transition"},
		{"during a transition", nil, all(found, inTransition), ""},
		{"detached", nil, all(detached, found), "attach"},
	})
}

package eventlog

import (
	"encoding/json"
	"strings"
	"testing"

	"mars/internal/format/redact"
)

func TestOnlyLocalHasOutputOfPrograms(t *testing.T) {
	cause := "the check has failed: " + redact.QuoteOutput("a row")
	e := Dir{}.prepare(Event{Text: cause, Cause: cause, Failover: &RoleChange{Cause: cause}, Local: &Local{Error: cause}})
	if e.Local.Error != cause {
		t.Errorf("the local error is %q", e.Local.Error)
	}
	e.Local = nil
	if shared, _ := json.Marshal(e); strings.Contains(string(shared), "a row") || strings.Count(string(shared), "has failed") != 3 {
		t.Errorf("other nodes get %s", shared)
	}
}

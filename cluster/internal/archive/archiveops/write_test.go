package archiveops

import (
	"strings"
	"testing"
	"time"

	"mars/cluster/internal/archive"
)

func TestPolicyTextNamesLock(t *testing.T) {
	if text := policyText(archive.Policy{Keep: time.Hour, Lock: 2 * time.Hour}); !strings.Contains(text, "locked for 2h") {
		t.Errorf("%q does not name the lock", text)
	}
}

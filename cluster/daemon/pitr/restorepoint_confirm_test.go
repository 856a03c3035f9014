package pitr

import (
	"testing"

	"mars/logfile"
)

// A primary answers a diskless client only if AsksPresent holds.
func TestDisklessClientMayAskForConfirmation(t *testing.T) {
	query := confirmQuery(logfile.Position{Log: logfile.Name{Seq: 1, Host: "a"}})
	if !AsksPresent(query) {
		t.Errorf("the primary would refuse the query %s", query.Encode())
	}
}

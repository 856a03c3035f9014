package daemon

import (
	"errors"
	"testing"

	"mars/cluster/daemon/replica"
	"mars/cluster/daemon/worker"
	"mars/logfile"
	"mars/transport"
)

// A peer that asks for a log before the worker has opened the logs gets "busy". "Not found" would look like a lost log.
func TestLogsNotOpenYet(t *testing.T) {
	w := new(worker.Worker)
	w.Replica = &replica.Replica{Node: "a", Res: "r0"}
	_, err := NewDataPort(DataPortConfig{}).openLog(w, logfile.Name{Seq: 1, Host: "a"})
	if !errors.Is(err, transport.ErrBusy) {
		t.Errorf("without a chain: %v, want ErrBusy", err)
	}
}

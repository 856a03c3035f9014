//go:build e2e

// Package events tests the event log with real programs.
package events

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/lists"
	"mars/internal/testkit/testutil"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// event has the documented keys of marsadm events --json.
type event struct {
	ID, Node, Kind, Text, Command, Program, User, Result, Condition, Cause string

	Time                 time.Time
	Resources, Arguments []string
	Failover             *struct {
		From, To  string
		Automatic bool
		Loss      *float64 `json:"loss_seconds"`
		LossBytes *int64   `json:"loss_bytes"`
		RTO       *float64 `json:"rto_seconds"`
	}
	Gap *struct{ From, To time.Time }
}

type document struct {
	Events  []event
	Missing []struct{ Node, Cause string }
}

func read(n *rig.Node, args ...string) (doc document) {
	n.T.Helper()
	if err := json.Unmarshal([]byte(n.Adm(append([]string{"events", "--json"}, args...)...)), &doc); err != nil {
		n.T.Fatal(err)
	}
	return doc
}

// await waits for an event, and returns all that match.
func await(n *rig.Node, what string, matches func(event) bool) (list []event) {
	n.T.Helper()
	err := testutil.Poll(rig.WaitLimit, n.Name+" has "+what, func() bool {
		list = lists.Filter(read(n).Events, matches)
		return len(list) > 0
	})
	if err != nil {
		n.T.Fatalf("%v\n%s", err, n.Adm("events", "--verbose"))
	}
	return list
}

// awaitOne waits for an event of which there has to be only one.
func awaitOne(n *rig.Node, what string, matches func(event) bool) event {
	n.T.Helper()
	list := await(n, what, matches)
	if len(list) != 1 {
		n.T.Fatalf("%s has %s %d times:\n%s", n.Name, what, len(list), n.Adm("events", "--verbose"))
	}
	return list[0]
}

// awaitCommand waits for the only event of a command that has ended.
func awaitCommand(n *rig.Node, name string, arguments ...string) event {
	n.T.Helper()
	return awaitOne(n, "the command "+name, func(e event) bool {
		lacks := slices.ContainsFunc(arguments, func(a string) bool { return !slices.Contains(e.Arguments, a) })
		return e.Kind == "command" && e.Command == name && e.Result != "running" && !lacks
	})
}

func ofKind(kind string) func(event) bool { return func(e event) bool { return e.Kind == kind } }

func missing(n *rig.Node) string {
	var text strings.Builder
	for _, m := range read(n).Missing {
		text.WriteString(m.Node + ": " + m.Cause + ".")
	}
	return text.String()
}

// stored returns the content of all files of the event log of a node.
func stored(n *rig.Node) string {
	return rig.Tool(n.T, "sh", "-c", `cat "$0"/local-*/events/v1.*`, n.Root())
}

func long(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
}

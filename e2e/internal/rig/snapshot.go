//go:build e2e

package rig

import (
	"encoding/json"
	"fmt"

	"mars/internal/sys/nbdclient"
)

// listedSnapshot is one snapshot in the output of `marsadm snapshot-list --json`.
type listedSnapshot struct {
	Name, State, Position, Problem string
	EndCause                       string `json:"end_cause"`
	UsedBytes                      int64  `json:"used_bytes"`
	Device                         string `json:"block_device"`
}

// Snapshots returns the snapshots of r0 on the node, by name.
func (n *Node) Snapshots() map[string]listedSnapshot {
	n.T.Helper()
	var doc struct{ Snapshots []listedSnapshot }
	if err := json.Unmarshal([]byte(n.Adm("snapshot-list", "r0", "--json", "--host="+n.Name)), &doc); err != nil {
		n.T.Fatal(err)
	}
	list := map[string]listedSnapshot{}
	for _, s := range doc.Snapshots {
		list[s.Name] = s
	}
	return list
}

// TakeSnapshot takes a snapshot of r0, and returns its content.
func (n *Node) TakeSnapshot(name string, options ...string) []byte {
	n.T.Helper()
	n.Adm(append([]string{"snapshot", "r0", name}, options...)...)
	return n.Content("r0@" + name)
}

// DialSnapshot connects to a snapshot of r0, if it is exported.
func (n *Node) DialSnapshot(name string) (*nbdclient.Client, error) {
	return nbdclient.Dial(n.T.Context(), nbdclient.Options{Network: "unix", Address: n.Socket("r0@" + name)})
}

// HasSnapshot waits until a snapshot is exported, and compares its content.
func (n *Node) HasSnapshot(when, name string, want []byte) {
	n.T.Helper()
	n.WaitFor("exports the snapshot "+name+" "+when, func() bool {
		if s := n.Snapshots()[name]; s.State == "ended" || s.State == "" {
			n.T.Fatalf("%s: snapshot %s on %s: %+v", when, name, n.Name, s)
		}
		c, err := n.DialSnapshot(name)
		return err == nil && c.Close() == nil
	})
	if got := n.Content("r0@" + name); len(got) != len(want) {
		n.T.Errorf("%s: snapshot %s on %s has %d bytes, want %d", when, name, n.Name, len(got), len(want))
	} else {
		Same(n.T, fmt.Sprintf("snapshot %s on %s %s", name, n.Name, when), got, want)
	}
}

package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"mars/cluster/status/trend"
	"mars/internal/testkit/treetext"
)

// TestActionHostIsOneNode: if two nodes have to act, status --json and why --json have an entry for each of them. The
// texts show the problem once.
func TestActionHostIsOneNode(t *testing.T) {
	r := newRig(t, "hostb")
	r.use("three")
	_, parts := treetext.ReadParts(t, "testdata/why/split-three-dead.txt")
	for _, p := range parts {
		if p.Head == "put" {
			r.put(p.Body)
		}
	}
	var doc statusDocument
	must(t, json.Unmarshal([]byte(r.run("status", "--json").out), &doc))
	var got []string
	for _, p := range doc.Problems {
		got = append(got, p.On+": "+p.Command)
	}
	if want := []string{"hosta: marsadm invalidate r0", "hostc: marsadm invalidate r0"}; !slices.Equal(got, want) {
		t.Errorf("actions %q, want %q", got, want)
	}
	var why whyDocument
	must(t, json.Unmarshal([]byte(r.run("why", "r0", "--json").out), &why))
	got = nil
	for _, e := range why.Reasons {
		got = append(got, e.WaitsFor+", "+e.Next)
	}
	if want := []string{"hosta, on hosta: marsadm invalidate r0", "hostc, on hostc: marsadm invalidate r0"}; !slices.Equal(got, want) {
		t.Errorf("reasons %q, want %q", got, want)
	}
	text := r.run("status").out + r.run("why", "r0").out
	for _, want := range []string{": 1 critical problem\n", "CRITICAL r0: split brain", "action: on hosta, hostc: marsadm invalidate r0\n",
		"problem: split brain", "action:  on hosta, hostc: marsadm invalidate r0\n"} {
		if strings.Count(text, want) != 1 {
			t.Errorf("want %q once in:\n%s", want, text)
		}
	}
}

// TestEventHostIsOneNode: history --json has an event for each of two primaries. The text shows one.
func TestEventHostIsOneNode(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	w, _, err := trend.Open(r.env.FS, r.root, r.node)
	must(t, err)
	const both = "hosta hostb are primary"
	must(t, w.Append(base, map[trend.Series]trend.Sample{{Resource: "r0", Host: "hosta"}: {Known: true}}, []trend.Event{
		{Time: base, Resource: "r0", Kind: trend.RoleChanged, Text: "no node is primary"},
		{Time: base, Resource: "r0", Host: "hosta hostb", Kind: trend.RoleChanged, Text: both},
	}))
	must(t, w.Close())
	var doc historyDocument
	must(t, json.Unmarshal([]byte(r.run("history", "r0", "--json").out), &doc))
	var got []string
	for _, e := range doc.Resources[0].Events {
		got = append(got, e.Host)
	}
	if want := []string{"", "hosta", "hostb"}; !slices.Equal(got, want) {
		t.Errorf("hosts %q, want %q", got, want)
	}
	if text := r.run("history", "r0").out; strings.Count(text, both) != 1 {
		t.Errorf("want %q once in:\n%s", both, text)
	}
}

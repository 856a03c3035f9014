package csi

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
)

// TestChoose: the pod is on b, and the provisioner prefers b, c, d and a.
func TestChoose(t *testing.T) {
	const tainted, dedicated = `{"spec": {"taints": [{"key": "control-plane"}]}}`, `{"spec": {"taints": [{"key": "db"}]}}`
	for name, c := range map[string]struct {
		change       func(*survey)
		nodes        map[string]string
		holder, want string
	}{
		"the order of the request":   {want: "b c d a"},
		"no order: most space first": {change: func(s *survey) { s.preferred = nil }, want: "b d a c"},
		"taints and cordons":         {nodes: map[string]string{"c": tainted, "d": `{"spec": {"unschedulable": true}}`}, want: "b a c d"},
		"taints of the pod's node":   {nodes: map[string]string{"b": dedicated, "c": tainted, "d": dedicated}, want: "b a d c"},
		"the selector of the pod": {change: func(s *survey) { s.selector = map[string]string{"ssd": "1"} },
			nodes: map[string]string{"a": `{"metadata": {"labels": {"ssd": "1"}}}`}, want: "b a c d"},
		"another claim of the pod": {change: func(s *survey) { s.siblings = map[string]int{"a": 1, "b": 1} }, want: "b a c d"},
		"room for all its claims":  {change: func(s *survey) { s.unplaced = 150 }, want: "b d c a"},
		"the pod's node is full":   {change: func(s *survey) { s.free["b"] = 9 }, want: "ResourceExhausted"},
		"a clone":                  {holder: "a", want: "a b c d"},
		"a forbidden source":       {holder: "e", want: "ResourceExhausted"},
	} {
		s := &survey{
			selected: "b", requisite: strings.Fields("a b c d"), preferred: strings.Fields("b c d a"), unplaced: 10,
			free: map[string]int64{"a": 100, "b": 100, "c": 100, "d": 200}, nodes: map[string]kube.Node{},
		}
		for host, text := range c.nodes {
			var node kube.Node
			if err := json.Unmarshal([]byte(text), &node); err != nil {
				t.Fatal(err)
			}
			s.nodes[host] = node
		}
		if c.change != nil {
			c.change(s)
		}
		o := admin.ProvisionOptions{Size: 10, Copies: 2}
		got := status.Code(s.choose(&o, c.holder)).String()
		if got == "OK" && slices.Contains(o.Nodes, "b") {
			got = strings.Join(append(o.Nodes, without(o.Preferred, o.Nodes)...), " ")
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

// The node of a pod that can run anywhere gets a replica only if it has room.
func TestChooseAnywhere(t *testing.T) {
	for selected, want := range map[string][]string{"a": {"a"}, "c": nil} {
		s := &survey{access: anywhere, selected: selected, unplaced: 20, free: map[string]int64{"a": 100, "b": 100}}
		o := admin.ProvisionOptions{Size: 10, Copies: 2}
		if err := s.choose(&o, ""); err != nil || !slices.Equal(o.Nodes, want) {
			t.Errorf("a pod on %s requires %v: %v", selected, o.Nodes, err)
		}
	}
}

func TestClaimSize(t *testing.T) {
	for text, want := range map[string]int64{"1536Mi": 1536 << 20, "2G": 2e9, "5k": 5000, "4096": 4096, "1e9": 1e9, "1500m": 0, "": 0} {
		var c kube.Claim
		c.Spec.Resources.Requests.Storage = text
		if c.Size() != want {
			t.Errorf("%q: %d, want %d", text, c.Size(), want)
		}
	}
}

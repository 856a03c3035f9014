package cli

import (
	"context"
	"slices"

	"mars/cluster/model/refusal"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
)

// jsonFormat is the version of the JSON output. New versions only add keys; see docs/reference/CLI-JSON.md.
const jsonFormat = 1

// jsonHead begins every JSON document of marsadm.
type jsonHead struct {
	Format  int     `json:"format"`
	Command string  `json:"command"`
	Time    float64 `json:"time_seconds"`         // of this machine, since 1970
	Lamport float64 `json:"lamport_time_seconds"` // of the cluster
}

func newJSONHead(command string, env Env) jsonHead {
	now := float64(env.Now().UnixMilli()) / 1000
	return jsonHead{jsonFormat, command, now, now}
}

func (s *session) jsonHead() jsonHead {
	head := newJSONHead(s.Command, s.env)
	if s.Tree != nil {
		head.Lamport = float64(s.Tree.Clock().Now()/1e6) / 1000
	}
	return head
}

// viewDocument is `view --json`.
type viewDocument struct {
	jsonHead
	Node      *status.NodeReport `json:"node"`
	Resources []*status.Report   `json:"resources"`
}

// renderJSON prints the view as JSON.
func (v *viewer) renderJSON(ctx context.Context) error {
	list, err := v.list(ctx)
	if err != nil {
		return err
	}
	put := func(text string) { v.buf.WriteString(text) }
	if v.name == "default" && v.program == nil && !v.replaced() {
		doc := viewDocument{jsonHead: v.s.jsonHead(), Node: v.context("").NodeReport(), Resources: []*status.Report{}}
		for _, r := range list {
			c := v.context(r)
			doc.Resources = append(doc.Resources, c.Report(c.Host))
		}
		return v.s.printJSON(put, doc)
	}
	if v.res == "" {
		list = []string{""}
	}
	kind := macro.KindOf(v.name)
	if v.program != nil || v.replaced() {
		kind = macro.KindText
	}
	values := []map[string]any{}
	for _, r := range list {
		text, err := v.evaluate(ctx, v.context(r))
		if err != nil {
			return refusal.Named(err, v.s.Command, r, v.s.Host)
		}
		values = append(values, map[string]any{"resource": r, kind.Key(): kind.Value(text)})
	}
	return v.s.printJSON(put, struct {
		jsonHead
		View   string           `json:"view"`
		Host   string           `json:"host"`
		Args   []string         `json:"args"`
		Values []map[string]any `json:"values"`
	}{v.s.jsonHead(), v.name, v.s.Host, append([]string{}, v.args...), values})
}

// replaced reports whether a file of the administrator replaces this view.
func (v *viewer) replaced() bool {
	return slices.Contains(v.lib.Files(), v.name)
}

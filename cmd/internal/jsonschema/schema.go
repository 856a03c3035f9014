package main

import (
	"encoding/json"
	"errors"
	"fmt"

	"mars/cluster/model/desired"
)

// node is a schema of draft 7, the newest one that all common editors know.
type node struct {
	Dialect     string           `json:"$schema,omitempty"`
	Ref         string           `json:"$ref,omitempty"`
	Title       string           `json:"title,omitempty"`
	Description string           `json:"description,omitempty"`
	Type        []string         `json:"type,omitempty"`
	Pattern     string           `json:"pattern,omitempty"`
	Minimum     *int             `json:"minimum,omitempty"`
	Maximum     *int             `json:"maximum,omitempty"`
	Enum        []any            `json:"enum,omitempty"`
	Not         *node            `json:"not,omitempty"`
	Items       *node            `json:"items,omitempty"`
	MaxItems    int              `json:"maxItems,omitempty"`
	Examples    []any            `json:"examples,omitempty"`
	Properties  map[string]*node `json:"properties,omitempty"`
	Patterns    map[string]*node `json:"patternProperties,omitempty"`
	Others      any              `json:"additionalProperties,omitempty"` // false, or the schema of further keys
	Definitions map[string]*node `json:"definitions,omitempty"`
}

// mapping returns the schema of a mapping with only these keys. It can be empty.
func mapping(keys map[string]*node) *node {
	return &node{Type: []string{"object", "null"}, Properties: keys, Others: false}
}

// named returns the schema of a mapping whose keys the user names.
func named(value *node) *node { return &node{Type: []string{"object", "null"}, Others: value} }

// or returns a schema that takes a mapping as well as the plain values of n.
func (n *node) or(m *node) *node {
	n.Type = append(n.Type, "object")
	n.Properties = m.Properties
	n.Others = m.Others
	return n
}

func ref(name string) *node { return &node{Ref: "#/definitions/" + name} }

// generator collects the keys that the manual or the table of forms lacks.
type generator struct {
	rows map[string]row
	err  error
}

func generate(manual string) ([]byte, error) {
	g := &generator{rows: readRows(manual)}
	definitions := map[string]*node{"size": g.describe("size", sizeForm.schema())}
	defaults, resource := map[string]*node{}, map[string]*node{"size": ref("size")}
	for _, k := range desired.Keys {
		definitions[k.Name] = g.describe(k.Name, g.valueOf(k))
		resource[k.Name] = ref(k.Name)
		if !k.IsOfService() {
			defaults[k.Name] = ref(k.Name)
		}
	}
	volume := map[string]*node{}
	for _, name := range []string{"size", desired.Filesystem.Name, desired.Mount.Name} {
		volume[name] = ref(name)
	}
	resource["volumes"] = g.describe("volumes", named(sizeForm.schema().or(mapping(volume))))
	root := mapping(map[string]*node{
		"voters":            g.describe("voters", anyForm.schema()),
		desired.DefaultsKey: g.describe(desired.DefaultsKey, mapping(defaults)),
		"resources":         g.describe("resources", named(mapping(resource))),
	})
	root.Dialect, root.Title = "http://json-schema.org/draft-07/schema#", "cluster.yaml of MARS"
	root.Patterns = map[string]*node{"^x-": {Description: "A place for anchors, which marsadm ignores."}}
	root.Definitions = definitions
	text, err := json.MarshalIndent(root, "", "  ")
	return append(text, '\n'), errors.Join(g.err, err)
}

func (g *generator) valueOf(k *desired.Key) *node {
	main := g.plain(k.Name)
	if k == desired.Address {
		return main.or(named(g.plain(k.Name))) // one address for each site
	}
	if len(k.Fields) == 1 {
		return main
	}
	options := make(map[string]*node)
	for _, f := range k.Fields {
		options[f.Name] = g.plain(k.Path(f))
	}
	return main.or(mapping(options))
}

// plain returns the schema of a value that marsadm reads as text.
func (g *generator) plain(path string) *node {
	f, ok := forms[path]
	if !ok {
		g.err = errors.Join(g.err, fmt.Errorf("the value %s has no form", path))
	}
	return f.schema()
}

func (g *generator) describe(key string, n *node) *node {
	r, ok := g.rows[key]
	examples, err := r.values()
	if !ok {
		err = errors.New("it has no row")
	}
	if err != nil {
		g.err = errors.Join(g.err, fmt.Errorf("the key %s in %s: %w", key, manualPath, err))
	}
	n.Description, n.Examples = r.description, examples
	return n
}

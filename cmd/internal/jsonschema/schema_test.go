package main

import (
	"bytes"
	"fmt"
	"os"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"mars/cluster/model/desired"
)

const project = "../../../"

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(project + path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func TestShippedSchemaIsCurrent(t *testing.T) {
	want, err := generate(string(read(t, manualPath)))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read(t, schemaPath), want) {
		t.Errorf("%s is outdated; run make man", schemaPath)
	}
	if _, err := generate("\n## Keys\n"); err == nil {
		t.Error("a manual without the keys is accepted")
	}
}

// A validator that this project did not write agrees with marsadm about the keys of a file.
func TestSchemaAgreesWithMarsadm(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile(project + schemaPath)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]bool{
		string(read(t, "packaging/examples/cluster.yaml")):   true,
		string(read(t, "packaging/examples/two-sites.yaml")): true,

		"defaults:\nresources:\n  db:\n":                                           true,
		"x-base: &base {size: 1G}\nresources: {db: {<<: *base, follow: true}}":     true,
		"voters: [a, b, c]\nresources: {db: {size: 4096000, units: []}}":           true,
		"resources: {db: {address: {east: 192.0.2.1/24, west: 198.51.100.1/24}}}":  true,
		"resources: {db: {volumes: {wal: 1G, tmp: {size: 1G, filesystem: ext4}}}}": true,
		"resource: {db: {size: 1G}}":                                               false,
		"resources: [db]":                                                          false,
		"resources: {db: {retension: 24h}}":                                        false,
		"resources: {db: {auto-failover: {max-los: 5s}}}":                          false,
		"resources: {db: {copies: {count: 2}}}":                                    false,
		"resources: {db: {volumes: {wal: {size: 1G, units: [db.service]}}}}":       false,
		"defaults: {mount: /srv}":                                                  false,
	}
	rows := readRows(string(read(t, manualPath)))
	for _, k := range desired.Keys {
		if len(rows[k.Name].examples) == 0 {
			t.Errorf("the manual has no example of %s", k.Name)
		}
		for _, example := range rows[k.Name].examples {
			files[fmt.Sprintf("resources:\n  db:\n    %s: %s", k.Name, example)] = true
		}
	}
	for text, isValid := range files {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(err)
		}
		_, ours := desired.Parse([]byte(text))
		if theirs := schema.Validate(value); (ours == nil) != isValid || (theirs == nil) != isValid {
			t.Errorf("%s\nmarsadm: %v\nthe schema: %v", text, ours, theirs)
		}
	}
}

package main

import (
	"bytes"
	"fmt"
	"os"
	"strings"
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

// A validator that this project did not write agrees with marsadm about the keys and the values of a file.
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
		"resources: {db: {filesystem: zfs}}":                                       false,
		"resources: {db: {copies: two}}":                                           false,
		"resources: {db: {size: [1, 2]}}":                                          false,
		"resources: {db: {size: 1g}}":                                              false,
		"resources: {db: {retention: 7}}":                                          false,
		"resources: {db: {mount: srv/db}}":                                         false,
		"resources: {db: {address: {east: 192.0.2.1}}}":                            false,
		"resources: {db: {sync-mode: always}}":                                     false,
		"resources: {db: {auto-failover: {after: soon}}}":                          false,
		"resources: {db: {volumes: {wal: large}}}":                                 false,
		"resources: {db: {health-check: true}}":                                    false,
		"resources: {db: {health-check: {name: yes}}}":                             false,
		"resources: {db: {health-check: /usr/bin/check}}":                          false,
		"resources: {db: {rehearse: {every: 7d, check: on}}}":                      false,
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

// An editor that marks a valid file teaches its user to ignore it.
func TestSchemaAcceptsEachValidValue(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile(project + schemaPath)
	if err != nil {
		t.Fatal(err)
	}
	values := strings.Split(`0|1|3|4096|0x10|1_000|+2|"3"|true|false|on|On|OFF|yes|no|none|t|F|default|manual|pause|all|[on]|[3]|[]|`+
		`1G|1.5 GiB|64MB|4K|5s|90 Seconds|1h30m|1H30M|1.5h|7 days|2w|01:30:00|0s|500ms|" 5s "|XFS|ext4|/srv/db|//srv/db.1/|root|www-data:33|`+
		`async|SYNC|sync 2|sync,1|near 1 100|[sync, 1]|lag=1m:10m|[lag=1m:10m]|noatime,acl|[noatime, acl]|db.service|[a, b]|`+
		`192.0.2.10/24|2001:db8::5/64|east=192.0.2.10/24 west=192.0.2.11/24|[east=192.0.2.10/24]|postgresql`, "|")
	for _, k := range desired.Keys {
		for i, f := range k.Fields {
			layout := "%s"
			if i > 0 {
				layout = fmt.Sprintf("\n      %s: off\n      %s: %%s", k.Fields[0].Name, f.Name)
			}
			for _, value := range values {
				text := fmt.Sprintf("resources:\n  db:\n    %s: "+layout, k.Name, value)
				if _, err := desired.Parse([]byte(text)); err != nil {
					continue
				}
				var document any
				if err := yaml.Unmarshal([]byte(text), &document); err != nil {
					t.Fatal(err)
				}
				if schema.Validate(document) != nil {
					t.Errorf("the schema refuses %s: %s", k.Path(f), value)
				}
			}
		}
	}
}

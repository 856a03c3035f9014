// Command jsonschema writes the JSON Schema of cluster.yaml, with which editors complete and check that file. The keys
// and their options are those of package desired, and the descriptions those of the manual. `make man` runs it in the
// root of the project.
package main

import (
	"fmt"
	"os"
)

const (
	manualPath = "docs/reference/CLUSTER-FILE.md"
	schemaPath = "packaging/examples/cluster.schema.json"
)

func main() {
	if err := write(); err != nil {
		fmt.Fprintln(os.Stderr, "jsonschema:", err)
		os.Exit(1)
	}
}

func write() error {
	manual, err := os.ReadFile(manualPath)
	if err != nil {
		return err
	}
	text, err := generate(string(manual))
	if err != nil {
		return err
	}
	return os.WriteFile(schemaPath, text, 0o644)
}

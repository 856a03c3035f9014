// Command manpages writes the generated files: docs/man, packaging/completion, packaging/marsd.conf, docs/reference/SETTINGS.md, docs/reference/CONDITIONS.md
// the tables of docs/internals/TREE-SCHEMA.md and the copy of the differences in docs/start/MIGRATION.md. `make man` runs it in the root of the project.
package main

import (
	"fmt"
	"os"
)

func main() {
	if err := write("."); err != nil {
		fmt.Fprintln(os.Stderr, "manpages:", err)
		os.Exit(1)
	}
}

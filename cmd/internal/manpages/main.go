// Command manpages generates documentation from the code, so that the two cannot diverge. It writes docs/man,
// packaging/completion, packaging/marsd.conf, and the generated pages and blocks of the manual. `make man` runs it in
// the root of the project.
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

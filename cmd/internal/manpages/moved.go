package main

import (
	"fmt"
	"path"
)

// movedPages lists the pages that released programs, man pages, alerts and manifests name as docs/NAME.md.
var movedPages = []string{
	"integrate/KUBERNETES.md", "internals/LOG-FORMAT.md", "internals/TREE-SCHEMA.md", "operate/MONITORING.md",
	"reference/CLI-JSON.md", "reference/CONDITIONS.md", "reference/VIEWS.md",
}

// redirects returns, for the old path of each moved page, a page that links to the new one. A symlink would break the
// relative links of its target.
func redirects() map[string]string {
	files := map[string]string{}
	for _, page := range movedPages {
		files["docs/"+path.Base(page)] = fmt.Sprintf("%s, because released programs name this path -->\n"+
			"This page has moved to [%s](%[2]s).\n", generatedMarker, page)
	}
	return files
}

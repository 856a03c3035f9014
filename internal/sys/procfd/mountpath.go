package procfd

import "strings"

var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// UnescapeMountPath decodes a path in the mount table of Linux.
func UnescapeMountPath(path string) string { return mountEscapes.Replace(path) }

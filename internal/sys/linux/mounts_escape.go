package linux

import "strings"

var escapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// UnescapeMountPath decodes a path in /etc/fstab or /proc/swaps, which use the escapes of the mount table.
func UnescapeMountPath(path string) string { return escapes.Replace(path) }

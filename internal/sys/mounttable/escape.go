package mounttable

import "strings"

var escapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Unescape decodes a path in /etc/fstab or /proc/swaps, which use the escapes of the mount table.
func Unescape(path string) string { return escapes.Replace(path) }

package mounttable

import (
	"strconv"
	"strings"
)

var escapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Unescape decodes a path in /etc/fstab or /proc/swaps, which use the escapes of the mount table.
func Unescape(path string) string { return escapes.Replace(path) }

// escapeBackslashes escapes each backslash that does not begin the three octal digits of a byte.
func escapeBackslashes(line string) string {
	parts := strings.Split(line, `\`)
	for i, part := range parts[1:] {
		_, err := strconv.ParseUint(part[:min(3, len(part))], 8, 8)
		if err != nil || len(part) < 3 {
			parts[i+1] = "134" + part
		}
	}
	return strings.Join(parts, `\`)
}

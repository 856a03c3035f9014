package desired

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"mars/internal/format/input"
	"mars/internal/format/volume"
	"mars/internal/sys/lists"
)

// Format writes a result of Read, with one line for each key.
func Format(st State) []byte {
	var b bytes.Buffer
	settings := func(indent string, s Settings) {
		for _, k := range s.Keys() {
			if k.Volume == volume.First {
				fmt.Fprintf(&b, "%s%s: %s\n", indent, k.Name, formatValue(s, k))
			}
		}
	}
	voters := "none"
	if len(st.Voters.Nodes) > 0 {
		voters = "[" + strings.Join(lists.Map(st.Voters.Nodes, quoteName), ", ") + "]"
	}
	fmt.Fprintf(&b, "voters: %s\ndefaults:\n", voters)
	settings("  ", st.Defaults)
	b.WriteString("resources:\n")
	for _, r := range st.Resources {
		fmt.Fprintf(&b, "  %s:\n    size: %s\n", quoteName(string(r.Name)), input.FormatSize(r.Sizes[volume.First]))
		further := lists.Filter(slices.Sorted(maps.Keys(r.Sizes)), func(name string) bool { return name != volume.First })
		if len(further) > 0 {
			b.WriteString("    volumes:\n")
		}
		for _, name := range further {
			fmt.Fprintf(&b, "      %s: %s\n", quoteName(name), formatVolume(r, name))
		}
		settings("    ", r.Settings)
	}
	return b.Bytes()
}

func formatValue(s Settings, k *Key) string {
	text := s[k.Name]
	switch {
	case k == Units && text != Off:
		return formatUnits(text)
	case k == Address && strings.Contains(text, "="):
		return formatAddressesBySite(text)
	}
	return s.Text(k, quoteValue)
}

// quoteName quotes a name that other programs would read as a number or a switch.
func quoteName(name string) string {
	text, _ := yaml.Marshal(name) // it cannot fail for a string
	return strings.TrimSpace(string(text))
}

var plainValue = input.Pattern(`^[\w/]([\w .=/@-]|:\d)*$`)

func quoteValue(text string) string {
	if plainValue().MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}

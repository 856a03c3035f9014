package input

import (
	"fmt"
	"slices"
	"strings"
)

// List splits a text at commas and blanks, and removes quotes around items. Where an item is missing, as after "a,$UNSET",
// the result has an empty one for the caller to refuse.
func List(text string) (items []string) {
	for part := range strings.SplitSeq(text, ",") {
		if strings.TrimSpace(part) == "" {
			items = append(items, "")
		}
		for word := range strings.FieldsSeq(part) {
			items = append(items, Unquote(word))
		}
	}
	return items
}

// Words splits a text like List, and drops the empty items.
func Words(text string) []string {
	return slices.DeleteFunc(List(text), func(item string) bool { return item == "" })
}

// Switch parses on or off, yes or no, true or false, 1 or 0.
func Switch(text string) (bool, error) {
	switch Key(text) {
	case "1", "t", "true", "yes", "on":
		return true, nil
	case "0", "f", "false", "no", "off":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither on nor off", text)
}

// Key returns the name of an option, a setting or a choice in its usual form: in lower case, with - for _.
func Key(text string) string {
	return strings.ReplaceAll(strings.ToLower(strings.TrimSpace(text)), "_", "-")
}

// Lookup returns the value of a key in any letter case. Of several such keys the exact one counts, else the least.
func Lookup(values map[string]string, key string) string {
	if v, ok := values[key]; ok {
		return v
	}
	found, value := "", ""
	for k, v := range values {
		if strings.EqualFold(k, key) && (found == "" || k < found) {
			found, value = k, v
		}
	}
	return value
}

package value

import (
	"fmt"
	"strconv"
	"strings"
)

// ParseInt parses a non-negative decimal number without sign, leading zeros or blanks.
func ParseInt(s string) (int64, error) {
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil || (len(s) > 1 && s[0] == '0') {
		return 0, fmt.Errorf("%w: %.40q is not a non-negative decimal number", ErrValue, s)
	}
	return int64(n), nil
}

// Switch returns the meaning of a value in todo-* or of a boolean in actual-*: true if the decimal number at its start
// is not zero. A missing link ("") is false.
func Switch(value string) bool { return LeadingInt(value) != 0 }

// SwitchValue is the inverse of Switch.
func SwitchValue(on bool) string {
	if on {
		return "1"
	}
	return "0"
}

// LeadingInt parses the decimal number at the start of value, 0 if there is none.
func LeadingInt(value string) int64 {
	end := 0
	if strings.HasPrefix(value, "-") {
		end = 1
	}
	for end < len(value) && value[end] >= '0' && value[end] <= '9' {
		end++
	}
	n, err := strconv.ParseInt(value[:end], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// ParseBlockSize parses the value of a block-size link: 512, 1024, 2048 or 4096.
func ParseBlockSize(s string) (int64, error) {
	switch s {
	case "512", "1024", "2048", "4096":
		return strconv.ParseInt(s, 10, 64)
	}
	return 0, fmt.Errorf("%w: block size %.40q: want 512, 1024, 2048 or 4096", ErrValue, s)
}

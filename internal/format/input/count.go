package input

import (
	"fmt"
	"strconv"
	"strings"
)

// Count parses a whole number, 0 or more. A leading zero does not make it octal; 0x makes it hexadecimal.
func Count(text string) (int, error) {
	digits, base := strings.TrimPrefix(strings.TrimSpace(text), "+"), 0
	if strings.Trim(digits, "0123456789_") == "" {
		digits, base = strings.ReplaceAll(digits, "_", ""), 10
	}
	n, err := strconv.ParseUint(digits, base, strconv.IntSize-1)
	if err != nil {
		return 0, fmt.Errorf("%q is not a whole number, 0 or more", text)
	}
	return int(n), nil
}

// Number reads a number without a unit, 0 or more, which can have a fraction.
func Number(text string) (n float64, ok bool) {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	return n, err == nil && n >= 0 && n < 1e19
}

// Percent parses a percentage, 0 or more, with or without its sign.
func Percent(text string) (float64, error) {
	n, ok := Number(strings.TrimSuffix(strings.TrimSpace(text), "%"))
	if !ok {
		return 0, fmt.Errorf("%q is not a percentage", text)
	}
	return n, nil
}

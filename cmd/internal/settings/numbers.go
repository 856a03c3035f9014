package settings

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"mars/internal/format/input"
	"mars/internal/format/value"
)

// number returns a flag for a whole number from 0 to most.
func number[T int | int64](to *T, most int64) pflag.Value { return numberWithUnit(to, most, "") }

// percent returns a flag for a percentage, with or without its sign.
func percent(to *int) pflag.Value { return numberWithUnit(to, 100, "%") }

func numberWithUnit[T int | int64](to *T, most int64, unit string) pflag.Value {
	return input.NewFlag(to, fmt.Sprintf("%T", *to), func(s string) (T, error) {
		n, err := input.Count(strings.TrimSuffix(strings.TrimSpace(s), unit))
		if err != nil || int64(n) > most {
			return 0, fmt.Errorf("%q is not a whole number from 0 to %d", s, most)
		}
		return T(n), nil
	}, plain)
}

// smallestSize is the smallest size that may lack a unit. A smaller number was surely not meant in bytes.
const smallestSize = 4096

// size returns a flag for an amount of memory or disk space: 0, or least bytes and more.
func size(to *int64, least int64) pflag.Value {
	return input.NewFlag(to, "size", func(s string) (int64, error) {
		n, err := input.Size(s, input.Binary)
		switch digits := strings.TrimSpace(s); {
		case n > 0 && n < max(least, smallestSize) && strings.Trim(digits, "0123456789") == "":
			err = fmt.Errorf("%s would be bytes: add a unit, as in %sM", digits, digits)
		case n > 0 && n < least:
			err = fmt.Errorf("%q is less than the minimum size, %s", s, input.FormatSize(least))
		}
		return n, err
	}, input.FormatSize)
}

// parseBlockSize reads a logical block size, or 0.
func parseBlockSize(s string) (int64, error) {
	n, err := input.Size(s, input.Binary)
	if err == nil && n != 0 {
		_, err = value.ParseBlockSize(strconv.FormatInt(n, 10))
	}
	return n, err
}

package settings

import (
	"fmt"
	"strconv"
	"strings"

	"mars/internal/format/schema/value"

	"mars/internal/format/input"
)

// numberValue is a flag for a whole number from 0 to most.
type numberValue[T int | int64] struct {
	to     *T
	most   int64
	suffix string // may follow the number
}

// number returns the flag for a count.
func number[T int | int64](to *T, most int64) numberValue[T] { return numberValue[T]{to, most, ""} }

// percent returns the flag for a percentage, with or without its sign.
func percent(to *int) numberValue[int] { return numberValue[int]{to, 100, "%"} }

func (v numberValue[T]) Set(s string) error {
	digits, base := strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(s), v.suffix)), 0
	if strings.Trim(digits, "0123456789") == "" {
		base = 10 // a leading zero does not make it octal
	}
	n, err := strconv.ParseInt(digits, base, 64)
	if err != nil || n < 0 || n > v.most {
		return fmt.Errorf("%q is not a whole number from 0 to %d", s, v.most)
	}
	*v.to = T(n)
	return nil
}
func (v numberValue[T]) String() string {
	if v.to == nil { // pflag asks a zero value
		return "0"
	}
	return fmt.Sprint(*v.to)
}
func (v numberValue[T]) Type() string { return fmt.Sprintf("%T", T(0)) }

// sizeValue is a flag for an amount of memory or disk space: 0, or least bytes and more.
type sizeValue struct {
	to    *int64
	least int64
}

// smallestSize is the least size without a unit. A smaller number was meant in another unit than bytes.
const smallestSize = 4096

func (v sizeValue) Set(s string) error {
	n, err := input.Size(s, input.Binary)
	switch digits := strings.TrimSpace(s); {
	case err != nil:
		return err
	case n > 0 && n < max(v.least, smallestSize) && strings.Trim(digits, "0123456789") == "":
		return fmt.Errorf("%s would be bytes: add a unit, as in %sM", digits, digits)
	case n > 0 && n < v.least:
		return fmt.Errorf("%q is less than the least size, %s", s, input.FormatSize(v.least))
	}
	*v.to = n
	return nil
}
func (v sizeValue) String() string {
	if v.to == nil {
		return "0"
	}
	return input.FormatSize(*v.to)
}
func (v sizeValue) Type() string { return "size" }

// blockSizeValue is the flag for a logical block size, or 0.
type blockSizeValue int64

func (v *blockSizeValue) Set(s string) error {
	n, err := input.Size(s, input.Binary)
	if err == nil && n != 0 {
		_, err = value.ParseBlockSize(strconv.FormatInt(n, 10))
	}
	if err == nil {
		*v = blockSizeValue(n)
	}
	return err
}
func (v *blockSizeValue) String() string { return strconv.FormatInt(int64(*v), 10) }
func (v *blockSizeValue) Type() string   { return "int64" }

package input

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// MaxSize is the largest valid size, in bytes.
const MaxSize = 1 << 62

// Units defines which units of sizes a program accepts.
type Units int

const (
	// Binary units are K, M, G, T and P, each 1024 times the one before. A lower-case unit is refused.
	Binary Units = iota
	// BinaryAndDecimal adds k, m, g, t and p, each 1000 times the one before.
	BinaryAndDecimal
)

var sizeForm = Pattern(`^([0-9]+(?:\.[0-9]+)?)[\s\p{Zs}]*([KMGTPkmgtp]?)(iB|ib|B|b|i)?$`)

// Size parses a number of bytes: 4096, 64M, "64 MiB", 1.5G. It rounds down to whole bytes.
func Size(s string, units Units) (int64, error) {
	m := sizeForm().FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		hint := ""
		if strings.Contains(s, ",") {
			hint = "; write a fraction with a point, and no separators of thousands"
		}
		return 0, fmt.Errorf("%q is not a size in bytes: write a number and %s%s", s, units.letters(), hint)
	}
	number := m[1]
	letter := m[2]
	rest := m[3]
	base := int64(1024)
	if letter != "" && letter >= "a" {
		if units == Binary || rest != "" {
			decimal := number + letter
			if units == Binary {
				decimal = scaled(number, letter, 1000).String()
			}
			return 0, &AmbiguousError{s, number + strings.ToUpper(letter) + " for units of 1024", decimal + " for units of 1000"}
		}
		base = 1000
	}
	n := scaled(number, letter, base)
	if n.Cmp(big.NewInt(MaxSize)) > 0 {
		return 0, fmt.Errorf("%q is more than the largest size, %d bytes", s, int64(MaxSize))
	}
	return n.Int64(), nil
}

// scaled returns the whole bytes of a number with the letter of a unit.
func scaled(number, letter string, base int64) *big.Int {
	v, _ := new(big.Rat).SetString(number) // the pattern admits numbers only
	if letter != "" {
		power := int64(strings.Index("KMGTP", strings.ToUpper(letter)) + 1)
		v.Mul(v, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(base), big.NewInt(power), nil)))
	}
	return new(big.Int).Quo(v.Num(), v.Denom())
}

func (u Units) letters() string {
	if u == BinaryAndDecimal {
		return "one of K M G T P (1024s) or k m g t p (thousands)"
	}
	return "one of K M G T P (1024s)"
}

// FormatSize formats a size in its largest exact unit: 64M, 4097.
func FormatSize(n int64) string {
	unit := ""
	for _, next := range []string{"K", "M", "G", "T", "P"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return strconv.FormatInt(n, 10) + unit
}

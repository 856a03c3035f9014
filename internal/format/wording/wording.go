// Package wording formats the amounts, durations and lists of reports, so that they read alike in all outputs.
package wording

import (
	"fmt"
	"strconv"
	"strings"
)

var units = []struct {
	name  string
	bytes float64
	from  float64 // used if the largest number is at least this
}{
	{"TiB", 1 << 40, 9.99 * (1 << 40)},
	{"GiB", 1 << 30, 9.99 * (1 << 30)},
	{"MiB", 1 << 20, 1 << 20},
	{"KiB", 1 << 10, 1 << 10},
	{"B", 1, 0},
}

// UnitOf returns the unit in which n is easy to read.
func UnitOf(n float64) (name string, bytes float64) {
	for _, u := range units {
		if n >= u.from {
			return u.name, u.bytes
		}
	}
	return "B", 1
}

// HumanNumber formats amounts in one common unit: "24.000/64.000 MiB".
func HumanNumber(nums ...float64) string {
	most := 0.0
	for _, n := range nums {
		most = max(most, n)
	}
	name, bytes := UnitOf(most)
	parts := make([]string, len(nums))
	for i, n := range nums {
		if name == "B" {
			parts[i] = strconv.FormatInt(int64(n), 10)
		} else {
			parts[i] = strconv.FormatFloat(n/bytes, 'f', 3, 64)
		}
	}
	return strings.Join(parts, "/") + " " + name
}

// Bytes formats one amount with three decimals: "24.000 MiB".
func Bytes(n int64) string { return HumanNumber(float64(n)) }

// SizeText formats an amount of bytes with three digits.
func SizeText(n int64) string {
	f, unit := float64(n), 0
	for ; f >= 999.5 && unit < 5; unit++ {
		f /= 1024
	}
	digits := 0
	if unit > 0 && f < 9.95 {
		digits = 1
	}
	return strconv.FormatFloat(f, 'f', digits, 64) + " " + []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}[unit]
}

// List joins names with spaces.
func List(list []string) string {
	if len(list) == 0 {
		return "(none)"
	}
	return strings.Join(list, " ")
}

// Volumes names volumes in a sentence.
func Volumes(names []string) string {
	if len(names) == 1 {
		return "the volume " + names[0]
	}
	return "the volumes " + strings.Join(names, ", ")
}

// Count returns a number with a noun in singular or plural.
func Count(n int, one, more string) string {
	if n == 1 {
		more = one
	}
	return fmt.Sprintf("%d %s", n, more)
}

// Names lists the names, or the first ones and the number of the others.
func Names(list []string, most int) string {
	if len(list) <= most+1 {
		return strings.Join(list, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(list[:most], ", "), len(list)-most)
}

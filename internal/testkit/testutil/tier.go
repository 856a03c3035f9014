package testutil

import (
	"cmp"
	"fmt"
	"os"
	"testing"
	"time"
)

// Tier says which tests run, and how much work they do. Each tier includes the tiers before it.
type Tier int

// The tiers, as the variable MARS_TESTS names them.
const (
	TierShort Tier = iota // not set: go test and make test
	TierAll               // "all": make test-all
	TierSoak              // "soak": make soak
)

// String returns the value of MARS_TESTS for the tier.
func (t Tier) String() string { return [...]string{"short", "all", "soak"}[t] }

// SkipReason returns the message with which a lower tier skips a test of this tier.
func (t Tier) SkipReason() string { return "runs with MARS_TESTS=" + t.String() }

// ParseTier is the inverse of Tier.String.
func ParseTier(name string) (Tier, error) {
	for t := TierShort; t <= TierSoak; t++ {
		if t.String() == name {
			return t, nil
		}
	}
	return 0, fmt.Errorf("no tier %q: want short, all or soak", name)
}

// CurrentTier returns the tier that MARS_TESTS selects. It panics on an unknown value, which would otherwise skip tests
// silently.
func CurrentTier() Tier {
	t, err := ParseTier(cmp.Or(os.Getenv("MARS_TESTS"), TierShort.String()))
	if err != nil {
		panic("MARS_TESTS: " + err.Error())
	}
	return t
}

// SoakTime returns MARS_SOAK, the time for which a scenario repeats its rounds, or 0.
func SoakTime(t testing.TB) time.Duration {
	t.Helper()
	value := os.Getenv("MARS_SOAK")
	d, err := time.ParseDuration(cmp.Or(value, "0"))
	if err != nil {
		t.Fatalf("MARS_SOAK=%q: %v", value, err)
	}
	return d
}

// Short reports whether the tests run in the short tier.
func Short() bool { return CurrentTier() == TierShort }

// ByTier returns the value for the current tier, such as a number of seeds.
func ByTier[T any](short, all, soak T) T { return [...]T{short, all, soak}[CurrentTier()] }

// Long skips the test in the short tier.
func Long(t testing.TB) {
	t.Helper()
	skipBelow(t, TierAll)
}

// Soak skips the test in all tiers but the last.
func Soak(t testing.TB) {
	t.Helper()
	skipBelow(t, TierSoak)
}

func skipBelow(t testing.TB, tier Tier) {
	t.Helper()
	if CurrentTier() < tier {
		t.Skip(tier.SkipReason())
	}
}

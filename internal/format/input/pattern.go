package input

import (
	"regexp"
	"sync"
)

// Pattern compiles a regular expression on first use, because that takes up to a third of a millisecond and most
// commands need none.
func Pattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

package input

import (
	"strconv"
	"strings"
	"time"

	"mars/internal/format/value"
)

// SyncMode parses the list MODE [MEMBERS [SPAN]]. The defaults are one member, and for the mode near 100 ms.
func SyncMode(text string) (value.SyncMode, error) {
	words := List(text)
	words[0] = Key(words[0])
	if len(words) == 1 && (words[0] == "sync" || words[0] == "near") {
		words = append(words, "1")
	}
	if len(words) > 1 {
		if members, err := Count(words[1]); err == nil { // else the error below names the whole form
			words[1] = strconv.Itoa(members)
		}
	}
	if words[0] == "near" {
		timeout := "100"
		if len(words) > 2 {
			timeout = strings.Join(words[2:], " ")
		}
		ms, err := WholeSpan(timeout, time.Millisecond, value.MaxSyncTimeout)
		if err != nil {
			return value.SyncMode{}, err
		}
		words = append(words[:2], strconv.FormatInt(ms, 10))
	}
	return value.ParseSyncMode(strings.Join(words, ","))
}

package fetch

import (
	"testing"

	"mars/logfile"
)

// TestVerifiedLength: after a power cut the length of a copy does not prove its content.
func TestVerifiedLength(t *testing.T) {
	log := logfile.Name{Seq: 3, Host: "a"}
	at := func(seq int, off int64) logfile.Position {
		return logfile.Position{Log: logfile.Name{Seq: seq, Host: "a"}, Offset: off}
	}
	for _, tc := range []struct {
		name string
		c    copyState
		want int64
	}{
		{"fetched by this marsd", copyState{size: 900, replayed: at(3, 100)}, 900},
		{"... while replay is in an earlier log", copyState{size: 900, replayed: at(2, 100)}, 900},
		{"left by an earlier marsd, not replayed yet", copyState{size: 900, inherited: 900, replayed: at(2, 100)}, 0},
		{"... and replayed in part", copyState{size: 900, inherited: 900, replayed: at(3, 300)}, 300},
		{"... and synced further by the earlier marsd", copyState{size: 900, inherited: 900, published: 500, replayed: at(3, 300)}, 500},
		{"... while replay is in an earlier log", copyState{size: 900, inherited: 900, published: 500, replayed: at(2, 300)}, 500},
		{"left by an earlier marsd, continued without replay", copyState{size: 900, inherited: 400, replayed: at(3, 300)}, 300},
		{"all that was left has been replayed", copyState{size: 900, inherited: 400, replayed: at(3, 400)}, 900},
		{"the link says more than the file has", copyState{size: 200, inherited: 900, published: 500, replayed: at(3, 100)}, 200},
		{"replay has passed it", copyState{size: 900, inherited: 900, replayed: at(4, 0)}, 900},
		{"damaged", copyState{size: 900, inherited: 900, published: 500, replayed: at(3, 300), damaged: true}, 300},
		{"fetched by this marsd, damaged", copyState{size: 900, replayed: at(3, 300), damaged: true}, 300},
		{"an earlier one is damaged", copyState{size: 900, replayed: at(2, 300), damaged: true}, 0},
		{"another branch is replayed", copyState{size: 900, inherited: 900, replayed: logfile.Position{Log: logfile.Name{Seq: 3, Host: "b"}, Offset: 800}}, 0},
	} {
		tc.c.log = log
		if got := tc.c.verifiedLength(); got != tc.want {
			t.Errorf("%s: %d bytes count as verified, want %d", tc.name, got, tc.want)
		}
	}
}

package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/sys/lists"
)

// syncsPerFailover is the number of syncs, one after the other, in which the voters elect a leader, answer a standby
// and store its claim.
const syncsPerFailover = 4

// syncsPerPromotion is about the number of syncs in which the successor then stores its links, and begins its log.
const syncsPerPromotion = 20

// PromotionDelay returns how long the slowest standby would wait for its disk after its claim. Only voters measure
// that.
func PromotionDelay(t schema.Reader, standbys []string) time.Duration {
	var slowest time.Duration
	for _, node := range standbys {
		slowest = max(slowest, VoterOf(t, node).Sync)
	}
	return syncsPerPromotion * slowest
}

// NoMajority is why the holder keeps no standby while voters are missing.
const NoMajority = "without the primary the voters have no majority"

// Prospect tells whether the voters could decide on a failover.
type Prospect struct {
	Obstacle string        // "": they could
	Delay    time.Duration // the time that their slow disks would add
}

// shortage tells why the voters cannot afford another failure.
func (q Quorum) shortage() string {
	switch len(q.Missing) {
	case 0:
		return "there are too few voters"
	case 1:
		return "voter " + q.Missing[0] + " is unavailable"
	}
	return "voters " + strings.Join(q.Missing, ", ") + " are unavailable"
}

// Without returns the prospect after the death of a node.
func (q Quorum) Without(t schema.Reader, node string) Prospect {
	majority := len(q.Voters)/2 + 1
	left := lists.Filter(q.Voters, func(v string) bool { return v != node && !slices.Contains(q.Missing, v) })
	if len(left) < majority {
		return Prospect{Obstacle: fmt.Sprintf("%s, so losing the primary %s would also lose the quorum", q.shortage(), node)}
	}
	states := map[string]VoterState{}
	for _, v := range left {
		states[v] = VoterOf(t, v)
	}
	couldLead := func(v string) bool {
		reached := lists.Filter(left, func(other string) bool {
			return !slices.Contains(states[v].Unheard, other) && !slices.Contains(states[other].Unheard, v)
		})
		return len(reached) >= majority
	}
	if !slices.ContainsFunc(left, couldLead) {
		return Prospect{Obstacle: fmt.Sprintf("without the primary %s, too few voters reach each other for a quorum", node)}
	}
	syncs := lists.Map(left, func(v string) time.Duration { return states[v].Sync })
	slices.Sort(syncs)
	slowest := syncs[majority-1]
	return Prospect{Delay: syncsPerFailover * slowest}
}

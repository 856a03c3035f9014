package sim

import (
	"slices"
	"strings"
	"time"
)

// This file has the oracle for alarms. It knows what has happened in each second, and nothing of what the nodes think.

const (
	// shortestPart is the number of seconds for which a node has to see an outage of which it misses the begin or the end.
	shortestPart = 12
	// contactSeconds is how long a node has to run before and after a shorter outage, to see all of it.
	contactSeconds = 4
	// unsavedSeconds is how much of what a node has seen can be lost with it.
	unsavedSeconds = 2
	// missedHeartbeats is the number of intervals after which the monitor raises its alarm.
	missedHeartbeats = 5
)

// clusterSecond is the truth about one second.
type clusterSecond struct {
	isDown  bool  // no node serves the resource
	lives   []int // the number of the running marsd of each node; 0: none runs
	refuses bool  // the webhook takes no critical message
}

// alarmJudge compares the seconds of a run with what the receiver has got.
type alarmJudge struct {
	*receiver
	w       *world
	plan    alarmPlan
	seconds []clusterSecond
}

func secondOf(d time.Duration) int { return int(d / time.Second) }

// noteSecond appends the present state.
func (j *alarmJudge) noteSecond() {
	s := clusterSecond{isDown: j.w.primary() == nil}
	for _, n := range j.w.nodes {
		life := 0
		if inc := n.life(); inc != nil && !inc.isDead() {
			life = 1 + int(n.startedAt.Load())
		}
		s.lives = append(s.lives, life)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	s.refuses = j.refusal.stopsAlarms()
	j.seconds = append(j.seconds, s)
}

// witnessed returns the seconds in which the resource was down, and a node could see that.
func (j *alarmJudge) witnessed() []bool {
	seen := make([]bool, len(j.seconds))
	for node := range j.w.nodes {
		begin := 0
		for now, s := range j.seconds {
			first := j.seconds[begin]
			if s.isDown == first.isDown && s.lives[node] == first.lives[node] {
				continue
			}
			end := now
			if s.isDown {
				end -= unsavedSeconds
			}
			seesAll := !s.isDown && j.runs(node, begin-contactSeconds, now+contactSeconds)
			if first.isDown && first.lives[node] != 0 && (seesAll || end-begin > shortestPart) {
				for i := begin + 1; i < end; i++ { // the first sample stands for a part of a second
					seen[i] = true
				}
			}
			begin = now
		}
	}
	return seen
}

// runs reports whether one marsd of a node runs in all seconds of a period.
func (j *alarmJudge) runs(node, from, to int) bool {
	if from < 0 || to >= len(j.seconds) {
		return false
	}
	life := j.seconds[from].lives[node]
	return life != 0 && j.seconds[to].lives[node] == life
}

// alarmed returns the seconds in which the administrator knows of the outage: from a critical message to the one about its
// end, and while the monitor misses the heartbeats.
func (j *alarmJudge) alarmed() []bool {
	known := make([]bool, len(j.seconds))
	fill := func(from, to time.Duration) {
		for i := secondOf(from); i <= secondOf(to) && i < len(known); i++ {
			known[i] = true
		}
	}
	for i, m := range j.messages {
		if m.Level != "CRITICAL" {
			continue
		}
		ending := names[0] + " is reachable again"
		if strings.Contains(m.Text, "flapping") || strings.Contains(m.Text, "was down for") {
			ending = "no further outage"
		}
		end := j.w.now()
		if k := slices.IndexFunc(j.messages[i:], func(later receivedMessage) bool { return strings.Contains(later.Text, ending) }); k >= 0 {
			end = j.messages[i+k].at
		}
		fill(m.at, end)
	}
	for _, gap := range j.heartbeatGaps() {
		fill(gap[0], gap[1])
	}
	return known
}

// heartbeatGaps returns the periods without a heartbeat that the monitor notices.
func (j *alarmJudge) heartbeatGaps() (gaps [][2]time.Duration) {
	if !j.plan.heartbeat {
		return nil
	}
	var last time.Duration
	for _, at := range append(slices.Clone(j.heartbeats), j.w.now()) {
		if at-last > missedHeartbeats*min(j.plan.delay, time.Minute) {
			gaps = append(gaps, [2]time.Duration{last, at})
		}
		last = at
	}
	return gaps
}

// deadline returns the second at which an alarm that is due must have begun: after twice the delay in which the webhook
// works and one node runs. If that does not come soon, the heartbeat has to be missed instead.
func (j *alarmJudge) deadline(due int) int {
	limit := secondOf(2 * j.plan.delay)
	last := len(j.seconds) - 1
	if !j.plan.webhook {
		return min(last, due+limit)
	}
	if j.plan.heartbeat {
		last = min(last, due+secondOf((missedHeartbeats+2)*j.plan.delay))
	}
	for begin := due; begin+limit < last; begin++ {
		if j.canDeliver(begin, begin+limit) {
			return begin + limit
		}
	}
	return last
}

// canDeliver reports whether the webhook works and one marsd runs from a second up to another.
func (j *alarmJudge) canDeliver(from, to int) bool {
	if slices.ContainsFunc(j.seconds[from:to], func(s clusterSecond) bool { return s.refuses }) {
		return false
	}
	return slices.ContainsFunc(j.w.nodes, func(n *node) bool { return j.runs(n.i, from, to-1) })
}

// checkAlarms demands an alarm whenever the outages since the last one exceed the delay within ten times the delay.
func (j *alarmJudge) checkAlarms() {
	delay := secondOf(j.plan.delay)
	alarmed := j.alarmed()
	var counted []int // seconds
	for now, isDown := range j.witnessed() {
		if alarmed[now] {
			counted = nil
			continue
		}
		if !isDown {
			continue
		}
		counted = slices.DeleteFunc(append(counted, now), func(then int) bool { return then <= now-10*delay })
		if len(counted) <= delay {
			continue
		}
		if deadline := j.deadline(now); !slices.Contains(alarmed[now:deadline+1], true) {
			j.w.violation("alarm", "at %d s the resource has been down for %d s, and there is no alarm until %d s", now, len(counted), deadline)
			break
		}
	}
}

// checkSilence demands that nothing has alarmed the administrator.
func (j *alarmJudge) checkSilence() {
	for _, m := range j.messages {
		j.w.violation("false-alarm", "a message at %v: %s", m.at, m.Text)
	}
	for _, gap := range j.heartbeatGaps() {
		j.w.violation("false-alarm", "no heartbeat from %v to %v", gap[0], gap[1])
	}
}

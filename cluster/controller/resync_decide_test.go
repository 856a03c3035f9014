package controller

import (
	"errors"
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	const (
		second = time.Second
		long   = time.Hour
	)
	free := resyncTurn{first: true}
	paused := errors.New("it is paused")
	for name, c := range map[string]struct {
		facts facts
		step  step
		again time.Duration
	}{
		"a healthy replica": {facts{}, doNothing, 0},

		"an outdated copy still replays": {facts{outdated: true, standstill: second}, doNothing, 2 * second},
		"it has settled":                 {facts{outdated: true, standstill: settleTime, turn: free}, doResync, 0},
		"it waits for a turn":            {facts{outdated: true, standstill: long}, doNothing, pollInterval},
		"it is left to an administrator": {facts{outdated: true, standstill: long, hindrance: paused, turn: free}, doReportHindrance, 0},

		"an interrupted invalidation":   {facts{last: interrupted, discarded: true, sinceAttempt: long}, doComplete, 0},
		"it was just tried":             {facts{last: interrupted, discarded: true, sinceAttempt: second}, doNothing, 2 * second},
		"the replica is intact":         {facts{last: interrupted}, doOpen, 0},
		"a failover does not wait":      {facts{last: interrupted, discarded: true, promoted: true}, doOpen, 0},
		"a detached disk is left alone": {facts{last: interrupted, discarded: true, detached: true, sinceAttempt: long}, doNothing, pollInterval},
		"version 0.6 has detached it":   {facts{last: interrupted, discarded: true, detached: true, oldSwitches: true}, doRestoreSwitches, 0},
		"nothing else begins before":    {facts{last: interrupted, discarded: true, outdated: true, standstill: long, forked: true, turn: free}, doNothing, completeInterval},

		"a refusal holds":          {facts{last: refused, outdated: true, standstill: long, turn: free}, doNothing, 0},
		"it expires":               {facts{last: refused, refusalExpired: true}, doOpen, 0},
		"it does not bar a rejoin": {facts{last: refused, forked: true}, doRejoin, 0},

		"a fork":                        {facts{forked: true}, doRejoin, 0},
		"a rejoin needs no turn":        {facts{forked: true, outdated: true, standstill: long}, doRejoin, 0},
		"nor a settled copy":            {facts{forked: true, outdated: true}, doRejoin, 0},
		"a new obstacle can pass":       {facts{forked: true, obstacle: paused, sinceFork: second}, doNothing, 2 * second},
		"a lasting one is published":    {facts{forked: true, obstacle: paused, sinceFork: obstacleGrace}, doPublishObstacle, 0},
		"also during a pause":           {facts{forked: true, obstacle: paused, sinceFork: long, rejoinPause: long}, doPublishObstacle, 0},
		"a failed rejoin pauses":        {facts{forked: true, rejoinPause: second}, doNothing, second},
		"a long pause is checked again": {facts{forked: true, rejoinPause: long}, doNothing, pollInterval},
		"the primary is unreachable":    {facts{forked: true, primarySilent: true}, doNothing, pollInterval},
	} {
		if step, again := decide(c.facts); step != c.step || again != c.again {
			t.Errorf("%s: step %d and again after %v, want %d and %v", name, step, again, c.step, c.again)
		}
	}
}

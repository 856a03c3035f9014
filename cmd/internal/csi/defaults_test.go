package csi

import (
	"strings"
	"testing"
)

func TestClassWinsOverDefaults(t *testing.T) {
	defaults := map[string]string{"copies": "3", "spread": "site", "pool": "off", "sync-mode": "near 1 50",
		"auto-failover": "on", "auto-failover.max-loss": "5s"}
	for class, same := range map[string]string{
		"access=local":     "copies=3 spread=site syncMode=near,1,50 autoFailover=on maxLoss=5s",
		"spread=":          "copies=3 syncMode=near,1,50 autoFailover=on maxLoss=5s",
		"autoFailover=off": "copies=3 spread=site syncMode=near,1,50",
		"maxLoss=manual":   "copies=3 spread=site syncMode=near,1,50 maxLoss=manual",
		"Copies=1":         "copies=1 spread=site",
	} {
		key, text, _ := strings.Cut(class, "=")
		got, err := withDefaults(map[string]string{key: text}, defaults)
		if want, _ := parse(same); got != want || err != nil {
			t.Errorf("%s: %+v, %v; want %s", class, got, err, same)
		}
	}
}

func TestDropAfterFollowsDefaultAfter(t *testing.T) {
	defaults := map[string]string{"sync-mode": "sync", "auto-failover": "on", "auto-failover.after": "30s", "auto-failover.drop-after": "15s"}
	for class, want := range map[string]float64{"access=local": 15, "failoverAfter=5s": 0, "autoFailover=off": 0} {
		key, text, _ := strings.Cut(class, "=")
		got, err := withDefaults(map[string]string{key: text}, defaults)
		if got.DropAfter.Seconds() != want || err != nil {
			t.Errorf("%s: %v, %v; want %g s", class, got.DropAfter, err, want)
		}
	}
}

// Synchronous mode with automatic failover is refused without a spare copy, also if a default of the cluster asks for it.
func TestSpareCopy(t *testing.T) {
	defaults := map[string]string{"sync-mode": "sync", "auto-failover": "on"}
	for class, refused := range map[string]bool{"copies=2": true, "copies=3": false, "minCopies=1": false, "minCopies=2": false, "autoFailover=off": false} {
		key, text, _ := strings.Cut(class, "=")
		p, err := withDefaults(map[string]string{key: text}, defaults)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.checkSpareCopy(); (err != nil) != refused {
			t.Errorf("%s: the error is %v, want one: %v", class, err, refused)
		}
	}
}

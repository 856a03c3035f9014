package eventlog

import "testing"

// The measurement of the old primary replaces the estimate of the failover that it names, and of no other.
func TestMeasuredLossReplacesEstimate(t *testing.T) {
	event := func(kind Kind, node, log string, loss float64) Event {
		change := &RoleChange{From: "a", To: "b", Log: log, LossSeconds: &loss}
		return Event{Kind: kind, Node: node, Resources: []string{"r"}, Failover: change}
	}
	got := Failovers([]Event{
		event(Failover, "b", "log-000000002-b", 80),
		event(Failover, "b", "log-000000007-b", 90),
		event(LossMeasured, "a", "log-000000002-b", 3),
		event(LossMeasured, "c", "log-000000007-b", 0),
	})
	if len(got) != 2 {
		t.Fatalf("%d failovers, want 2", len(got))
	}
	if first := got[0].Failover; *first.LossSeconds != 3 || !first.Measured {
		t.Errorf("the first one is %+v, want a measured loss of 3 s", first)
	}
	if second := got[1].Failover; *second.LossSeconds != 90 || second.Measured {
		t.Errorf("the second one is %+v, want its estimate of 90 s", second)
	}
}

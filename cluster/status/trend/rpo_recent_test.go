package trend

import (
	"testing"
	"time"
)

func TestRecent(t *testing.T) {
	var r RecentRPO
	if steps, _ := r.Steps("r0", time.Hour); steps != nil {
		t.Errorf("there are steps without a sample: %v", steps)
	}
	add := func(second time.Duration, s RPOSample) {
		r.Add("r0", day+second*time.Second, day+second*time.Second, s)
	}
	add(0, RPOSample{Known: true, Target: 15})
	add(11, RPOSample{Known: true, Target: 15, Seconds: 1})
	add(29, RPOSample{Known: true, Target: 15})
	add(39, RPOSample{})
	steps, target := r.Steps("r0", day+49*time.Second)
	c := NewRPOChart(steps[RecentSteps-5:], target)
	want := RPOChart{Width: 5, Peak: 19 * time.Second, Target: 24.1, Line: "M0 100H1V34.4H2V18H3V100H4",
		Area: "M0 100H1V34.4H2V18H3V100H4V100H0Z", Outside: "M2 0H3V100H2Z", Unknown: "M4 0H5V100H4Z"}
	if c != want {
		t.Errorf("the chart is\n%+v, want\n%+v", c, want)
	}
	steps, _ = r.Steps("r0", day+2*time.Hour)
	if c := NewRPOChart(steps, target); c.Line != "" {
		t.Errorf("after two hours without a sample the curve is %s", c.Line)
	}
}

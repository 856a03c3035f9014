package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"mars/cluster/status"
)

// perfdatum matches one value of the performance data, by the guidelines for monitoring plugins.
var perfdatum = regexp.MustCompile(`^'[^'=]+'=-?[0-9.]+(s|B|%)?;([0-9.]+:?)?;([0-9.]+:?)?$`)

// Nagios reads 4,096 bytes. With many resources they still have the worst problem, complete performance data and the
// lag of each resource.
func TestCheckOfManyResources(t *testing.T) {
	limits := status.DefaultLimits()
	for _, n := range []int{1, 10, 60, 500} {
		for _, troubled := range []bool{false, true} {
			k := &checker{limits: limits}
			k.addMeasure("space_free", 1<<40, "B", &limits.Free).falling = true
			for i := range n {
				res := fmt.Sprintf("mysql-%03d", i)
				k.addResourceMeasure(res, "", "lag", float64(i), "s", &limits.Lag)
				k.addResourceMeasure(res, "", "primary_age", 0.5, "s", &limits.Silent)
				k.addResourceMeasure(res, "", "sync_rest", 0, "B", nil)
				k.addResourceMeasure(res, "", "fetch_rest", 1<<20, "B", &limits.Rest)
				k.addResourceMeasure(res, "", "replay_rest", 1<<20, "B", &limits.Rest)
				k.addResourceMeasure(res, "", "log_size", 1<<30, "B", nil)
				if troubled {
					k.problems = append(k.problems, problem{Level: "WARNING", Resource: res, Condition: "lag", Text: "a | problem\nof \x1b[31mmany", sev: status.Warning})
				}
			}
			if troubled {
				k.problems = append(k.problems, problem{Level: "CRITICAL", Resource: "last", Condition: "worst", Text: strings.Repeat("worst ", 1000), sev: status.Critical})
			}
			out := k.text("all is well")
			first, rest, _ := strings.Cut(out, "\n")
			head, data, _ := strings.Cut(first, " | ")
			if len(out) >= 4096 || strings.ContainsAny(rest, "|\x1b") || troubled != strings.HasPrefix(head, "MARS CRITICAL - last: worst") {
				t.Errorf("%d resources: %d bytes:\n%s", n, len(out), out)
			}
			if also := map[int]string{1: "", 10: "", 60: " (also mysql-001, mysql-002, mysql-003 and 56 more)", 500: " (also mysql-001, mysql-002, mysql-003 and 496 more)"}[n]; troubled && !strings.Contains(rest, "WARNING: mysql-000: a / problem of \\x1b[31mmany"+also+"\n") {
				t.Errorf("%d resources: the other problems are missing:\n%s", n, rest)
			}
			labels := make(map[string]string)
			for d := range strings.FieldsSeq(data) {
				if !perfdatum.MatchString(d) {
					t.Errorf("%d resources: %q is not valid performance data", n, d)
				}
				label, value, _ := strings.Cut(d, "=")
				labels[strings.Trim(label, "'")] = value
			}
			switch last := fmt.Sprintf("mysql-%03d_", n-1); {
			case labels["space_free"] != "1099511627776B;8589934592:;4294967296:":
				t.Errorf("space_free is %s, want the free space with both limits", labels["space_free"])
			case n <= 10 && labels[last+"log_size"] == "", n <= 60 && labels[last+"lag"] == "":
				t.Errorf("%d resources: the numbers of %s are missing: %v", n, last, labels)
			case n == 60 && labels["log_size"] != "64424509440B;;", n == 500 && labels["lag"] != "499s;300;3600":
				t.Errorf("%d resources: sums are wrong: %v", n, labels)
			}
		}
	}
}

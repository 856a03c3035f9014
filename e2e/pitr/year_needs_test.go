//go:build e2e

package pitr

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/sys/nbdclient"
	"mars/internal/testkit/realnode"
)

const metricsPort = ":7790"

// figure is something that must not grow with age, beyond the noise of its measurement.
type figure struct {
	name            string
	percent, amount int64 // their sum is the tolerance
}

// needs has the readings of one month. The lowest one counts: buffers and running work only add to it.
type needs map[figure][]int64

func (y *year) note(n *rig.Node, f figure, value int64) {
	f.name += " of " + n.Name
	month := y.needs[len(y.needs)-1]
	month[f] = append(month[f], value)
}

// noteNeeds takes a reading of each figure.
func (y *year) noteNeeds() {
	for _, n := range y.nodes {
		metrics, mars := readMetrics(n), takeStock(n.Root())
		y.note(n, figure{"resident KiB", 25, 0}, realnode.UsageOf(n.Process.Pid).Memory>>10)
		y.note(n, figure{"live heap KiB", 10, 512}, metrics["go_memstats_heap_alloc_bytes"]>>10)
		y.note(n, figure{"goroutines", 0, 8}, metrics["go_goroutines"])
		y.note(n, figure{"open files", 0, 8}, metrics["process_open_fds"])
		y.note(n, figure{"links", 0, 8}, mars.links)
		y.note(n, figure{"files in /mars", 0, 8}, mars.files)
		y.note(n, figure{"KiB in /mars", 25, 0}, mars.bytes>>10)
	}
	// A target has the images of 30 to 120 days, because each 90th is a full one. Month 3 begins with 60.
	y.note(y.b, figure{"backup objects", 100, 0}, takeStock(y.b.Path(backupDir)).files)
	for _, n := range y.nodes[1:] {
		y.note(n, figure{"archive objects", 100, 0}, takeStock(n.Path(archiveDir)).files)
	}
}

// noteStart starts the primary, and measures its work up to the first read. Elapsed time would depend on the machine.
func (y *year) noteStart(n *rig.Node) {
	n.StartNoWait()
	n.WaitFor("answers a read", func() bool {
		c, err := nbdclient.Dial(y.t.Context(), nbdclient.Options{Network: "unix", Address: n.Socket("r0")})
		if err != nil {
			return false
		}
		defer c.Close()
		return c.Read(y.t.Context(), make([]byte, 4096), 0) == nil
	})
	work := realnode.UsageOf(n.Process.Pid)
	y.note(n, figure{"start: processor ms", 50, 20}, int64(work.Time/time.Millisecond))
	y.note(n, figure{"start: KiB read", 25, 512}, work.Read>>10) // journals grow until their next rewrite
	y.note(n, figure{"start: calls", 25, 100}, work.Calls)
}

// compareNeeds prints all months, and compares the last one with the third.
func (y *year) compareNeeds() {
	third, last := y.needs[2], y.needs[len(y.needs)-1]
	var table strings.Builder
	for _, f := range slices.SortedFunc(maps.Keys(last), func(f, g figure) int { return strings.Compare(f.name, g.name) }) {
		fmt.Fprintf(&table, "\n%-30s", f.name)
		for _, month := range y.needs {
			fmt.Fprintf(&table, " %7d", slices.Min(month[f]))
		}
		if was, is := slices.Min(third[f]), slices.Min(last[f]); is > was+was*f.percent/100+f.amount {
			y.fault("%s: %d in month 3, and %d in month %d", f.name, was, is, len(y.needs))
		}
	}
	y.t.Logf("month by month:%s", &table)
}

// stock is the content of a directory tree. Links include tombstones, and files include directories.
type stock struct{ links, files, bytes int64 }

func takeStock(dir string) (s stock) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		switch {
		case err != nil: // removed meanwhile
		case info.Mode()&fs.ModeSymlink != 0:
			s.links++
		default:
			s.files++
			s.bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return s
}

func readMetrics(n *rig.Node) map[string]int64 {
	answer, err := new(http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + n.Addr + metricsPort + "/metrics")
	must(n.T, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	must(n.T, err)
	metrics := make(map[string]int64)
	for line := range strings.Lines(string(text)) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		if value, err := strconv.ParseFloat(number, 64); err == nil {
			metrics[name] = int64(value)
		}
	}
	if metrics["go_goroutines"] == 0 || metrics["process_open_fds"] == 0 {
		n.T.Fatalf("%s has no metrics of its process:\n%s", n.Name, text)
	}
	return metrics
}

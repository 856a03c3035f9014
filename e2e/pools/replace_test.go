//go:build e2e

package pools

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mars/e2e/internal/rig"
	"mars/internal/testkit/testutil"
)

const (
	ringBlock = 4096
	ringSize  = rig.MiB
)

// ringWriter writes numbered blocks to a device, one after the other and in a ring.
type ringWriter struct {
	res     string
	on      *rig.Node
	flushed []time.Time // when the FLUSH of each write has returned
	stop    func()
}

// ringWrite returns the data and the offset of a write. The first one has the number 1.
func ringWrite(number int) ([]byte, int64) {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, uint64(number)), ringBlock/8), int64(number) * ringBlock % ringSize
}

func (w *ringWriter) start(n *rig.Node) {
	client, done := n.Dial(w.res), make(chan struct{})
	ctx, cancel := context.WithCancel(n.T.Context())
	w.on, w.stop = n, func() { cancel(); <-done }
	go func() {
		defer close(done)
		defer client.Close()
		for pace := time.Tick(time.Second); ctx.Err() == nil; <-pace {
			if _, err := client.WriteAt(ringWrite(len(w.flushed) + 1)); err != nil || client.Flush(ctx) != nil {
				return
			}
			w.flushed = append(w.flushed, time.Now())
		}
	}()
}

// check returns the content of the device on a node. That has to be the result of the first writes, including all that
// were flushed before a time. The writer forgets the others.
func (w *ringWriter) check(n *rig.Node, keptBefore time.Time) []byte {
	have, want, last := n.Content(w.res), make([]byte, ringSize), 0
	for block := range slices.Chunk(have, ringBlock) {
		last = max(last, int(binary.BigEndian.Uint64(block)))
	}
	for i := range min(last, len(w.flushed)+1) {
		data, off := ringWrite(i + 1)
		copy(want[off:], data)
	}
	rig.Same(n.T, w.res+" on "+n.Name, have, want)
	if last == 0 || (last < len(w.flushed) && w.flushed[last].Before(keptBefore)) {
		n.T.Fatalf("%s has %d writes, and lacks one from before %v: %v", w.res, last, keptBefore, w.flushed[last:])
	}
	w.flushed = append(w.flushed, time.Now())[:last]
	return have
}

// failOver makes a node the primary, checks that only the named writes are lost, and continues there.
func (w *ringWriter) failOver(n *rig.Node) {
	const shortly = 5 * time.Second // the command names the writes from shortly before the last contact as unknown
	var doc struct {
		Failover [1]struct {
			Lost    float64 `json:"lost_seconds"`
			Silence float64 `json:"silence_seconds"`
		}
	}
	w.stop()
	begin := time.Now()
	if err := json.Unmarshal([]byte(n.Adm("failover", w.res, "--json")), &doc); err != nil {
		n.T.Fatal(err)
	}
	named := doc.Failover[0]
	w.check(n, begin.Add(-shortly-time.Duration((named.Lost+named.Silence)*float64(time.Second))))
	w.start(n)
}

// holders returns the running members of a resource.
func holders(c *rig.Cluster, res string) []*rig.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *rig.Node) bool {
		return !n.Running() || !strings.HasPrefix(n.Link("resource-"+res+"/data-"+n.Name), "/")
	})
}

// hasSettledCopies reports whether n finds at least two sound copies of a resource, and none that is still arriving.
func hasSettledCopies(n *rig.Node, res string) bool {
	type replica struct{ State string }
	var doc struct {
		Resources [1]struct {
			Copies struct {
				Sound    int
				Replicas []replica
			}
		}
	}
	out, _, _ := n.Try("status", res, "--json")
	if json.Unmarshal([]byte(out), &doc) != nil {
		return false
	}
	copies := doc.Resources[0].Copies
	return copies.Sound >= 2 && !slices.Contains(copies.Replicas, replica{"arriving"})
}

// countStalls returns how often the logs of marsd say that a new copy of a resource has stood still for the span of
// --replace-after. That happens on a busy machine, and marsd then orders a further copy.
func countStalls(logs, res string) int {
	verdict := regexp.MustCompile(`overdue copy" resource=` + res + ` .*stalled`)
	return len(verdict.FindAllString(logs, -1))
}

// TestPoolReplaceAllNodes destroys each of four nodes in turn, under writes, and replaces it by an empty one. Every
// second new node has the name of the old one.
func TestPoolReplaceAllNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	cl := rig.PoolCluster(t, slices.Repeat([]string{"limit=64M"}, 4), "--publish-interval=2s")
	writers := make([]*ringWriter, testutil.ByTier(4, 4, 20))
	for i := range writers {
		writers[i] = &ringWriter{res: fmt.Sprint("r", i)}
		cl.Nodes[i%4].Adm("create-resource", writers[i].res, "--size=1M", "--copies=2", "--replace-after=15s")
	}
	for i, w := range writers {
		w.start(cl.Nodes[i%4])
	}
	awaitCopies := func() {
		for _, w := range writers {
			testutil.WaitFor(t, 3*rig.WaitLimit, w.res+" has two sound copies", func() bool {
				return len(holders(cl, w.res)) >= 2 && hasSettledCopies(w.on, w.res)
			})
		}
	}
	logs := ""
	for i, old := range slices.Clone(cl.Nodes) {
		awaitCopies()
		t.Log(time.Now().Format(time.TimeOnly), "destroying", old.Name)
		old.Kill()
		old.CheckLog()
		logs += old.Log()
		rig.Tool(t, "rm", "-r", old.Dir)
		for _, w := range writers {
			if w.on == old {
				w.failOver(holders(cl, w.res)[0])
			}
		}
		member, fresh := cl.Nodes[(i+1)%4], rig.NewNode(cl, i+4*(i%2), old.Addr)
		member.Adm("leave-cluster", "--host="+old.Name, "--force")
		cl.Nodes[i] = fresh
		fresh.OfferPool("limit=64M")
		fresh.Start()
		fresh.Adm(member.Invite(fresh)...)
	}
	awaitCopies()
	for _, w := range writers {
		w.stop()
	}
	for _, n := range cl.Nodes {
		logs += n.Log()
	}
	for _, w := range writers {
		content, holders := w.check(w.on, time.Now()), holders(cl, w.res)
		stalls := countStalls(logs, w.res)
		if len(holders) < 2 || len(holders) > 2+stalls {
			t.Fatalf("%s has %d copies after %d stalls", w.res, len(holders), stalls)
		}
		w.on.Adm("set-copies", w.res, fmt.Sprint(len(holders))) // check would report a surplus
		for _, n := range holders {
			n.WaitFor("has the content of "+w.res, func() bool {
				disk, _ := os.ReadFile(n.Link("resource-" + w.res + "/data-" + n.Name))
				return bytes.Equal(disk, content)
			})
		}
	}
	for _, n := range cl.Nodes {
		n.WaitFor("passes marsadm check", func() bool { _, _, code := n.Try("check"); return code == 0 })
	}
}

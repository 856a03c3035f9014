package crowd

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"mars/internal/testkit/testutil"
)

// model is a simple Crowd that searches all members.
type model struct {
	order   []int // oldest first
	address map[int]string
}

func (m *model) counts() map[string]int {
	n := map[string]int{}
	for _, x := range m.order {
		n[m.address[x]]++
	}
	return n
}

func (m *model) remove(x int) {
	for i, y := range m.order {
		if x == y {
			m.order = append(m.order[:i], m.order[i+1:]...)
			return
		}
	}
}

// Worst returns the oldest member of an address with the most connections.
func TestWorst(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testutil.Seed(t), 1))
	var c Crowd[int]
	m := model{address: map[int]string{}}
	for i := range 3000 {
		if rnd.IntN(100) < 52 {
			m.address[i] = strconv.Itoa(rnd.IntN(1 + rnd.IntN(8)))
			m.order = append(m.order, i)
			c.Add(i, m.address[i])
		} else if len(m.order) > 0 {
			x := m.order[rnd.IntN(len(m.order))]
			m.remove(x)
			c.Remove(x)
			c.Remove(x)
		}
		worst, ok := c.Worst()
		if c.Len() != len(m.order) || ok != (len(m.order) > 0) {
			t.Fatalf("step %d: %d members, Worst returns one: %v; want %d members", i, c.Len(), ok, len(m.order))
		}
		if !ok {
			continue
		}
		counts := m.counts()
		for a, n := range counts {
			if n > counts[m.address[worst]] {
				t.Fatalf("step %d: Worst returns a member of an address with %d connections, but address %s has %d", i, counts[m.address[worst]], a, n)
			}
		}
		for _, x := range m.order {
			if m.address[x] == m.address[worst] {
				if x != worst {
					t.Fatalf("step %d: Worst returns %d, but %d is older", i, worst, x)
				}
				break
			}
		}
	}
}

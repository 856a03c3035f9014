package policy

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"mars/internal/format/schema"
	"mars/internal/testkit/testutil"
)

func settingsOf(hours int, target string) Settings {
	return Settings{schema.RetentionPolicy{Keep: time.Duration(hours) * time.Hour},
		WithInterval(schema.ArchiveWish{Target: target, Keep: int64(hours) * 3600})}
}

var traits = map[string]func(*Member){
	"keeps":      func(m *Member) { m.Settings = settingsOf(4, "t") },
	"less":       func(m *Member) { m.Settings = settingsOf(2, "t") },
	"more":       func(m *Member) { m.Settings = settingsOf(8, "t") },
	"elsewhere":  func(m *Member) { m.Settings = settingsOf(4, "u") },
	"queue":      func(m *Member) { m.Retention = Queue },
	"wished":     func(m *Member) { m.Taken = m.Settings },
	"primary":    func(m *Member) { m.Primary = true },
	"old":        func(m *Member) { m.Able = false },
	"untargeted": func(m *Member) { m.HasTarget = false },
	"hindered":   func(m *Member) { m.Hindered = true },
	"drained":    func(m *Member) { m.Drained = true },
	"protected":  func(m *Member) { m.Protected = true },
	"backup":     func(m *Member) { m.Backup = true },
	"leaves":     func(m *Member) { m.Leaves = true },
	"succeeds":   func(m *Member) { m.Succeeds = true },
	"stored":     func(m *Member) { m.HasPointInTime = true },
	"second":     func(m *Member) { m.Relieves = true },
	"cramped":    func(m *Member) { m.NoRoom = "full" },
	"gone":       func(m *Member) { m.Silence = 25 * time.Hour },
	"failing":    func(m *Member) { m.ArchiveProblem = "full" },
	"down":       func(m *Member) { m.Silence = 10 * time.Minute },
	"dead":       func(m *Member) { m.Silence = time.Hour },
}

// resourceOf returns a resource whose policy asks for four hours in t. Commas separate the traits of the members a, b
// and c.
func resourceOf(members string) Resource {
	r := Resource{Name: "r", Wanted: settingsOf(4, "t")}
	for i, words := range strings.Split(members, ",") {
		m := Member{Host: string(rune('a' + i)), Able: true, HasTarget: true}
		for word := range strings.FieldsSeq(words) {
			traits[word](&m)
		}
		r.Members = append(r.Members, m)
	}
	return r
}

// The result names for the retention, and then for the archive, which members marsd changes (+) and which need a
// command (!).
func TestChoice(t *testing.T) {
	for members, want := range map[string]string{
		"primary":                         "+a +a",
		"primary,":                        "+b +b",
		"primary, untargeted,":            "+c +c",
		"primary, untargeted":             "+a+b +a", // a gets the queue
		"primary untargeted, untargeted":  "+b ",
		"primary, old":                    "+a +a",
		"primary, hindered":               "+a +a",
		"primary, down":                   "+a +a",
		"primary, drained":                "+b +b",
		"primary, drained,":               "+c +c",
		"primary keeps,":                  " ",
		"primary, keeps down,":            " ",
		"primary, keeps dead drained,":    "+c +c", // c gets the queue
		"primary, keeps drained":          "+a +a",
		"primary drained, keeps drained":  " ",
		"primary keeps, keeps drained,":   " ",
		"queue, keeps leaves, succeeds":   "+c +c",
		"primary, keeps old backup,":      "+c +c",
		"primary, keeps dead,":            "+c +c",
		"primary dead, keeps dead,":       " ",
		"primary, keeps wished, keeps":    " ",
		"primary, keeps old,":             " ",
		"primary, keeps queue,":           "+b ",
		"primary, keeps queue protected,": "+c ",
		"primary, less wished,":           "+b +b",
		"primary, less wished protected,": "!b +b",
		"primary, less wished old,":       "!b !b",
		"primary, less,":                  "!b !b",
		"primary, less, keeps":            " ",
		"primary, more,":                  " ",
		"primary, more wished,":           "!b !b",
		"primary, elsewhere wished,":      " !b",
		"primary, elsewhere,":             "+c +c",
	} {
		r := resourceOf(members)
		var got [2]string
		for i, k := range []Kind{Retention, Archive} {
			for _, m := range r.Members {
				if !r.Next(m).equals(k, m.Settings) {
					got[i] += "+" + m.Host
				}
			}
			for _, m := range r.Differing(k) {
				got[i] += "!" + m.Host
			}
		}
		if got[0]+" "+got[1] != want {
			t.Errorf("%s: %q, want %q", members, got, want)
		}
	}
}

// The archive is judged without b.
func TestJudgeArchive(t *testing.T) {
	for members, want := range map[string]string{
		"keeps stored, keeps stored drained":   ": ",
		"keeps, keeps stored drained":          "on its way: a stores its first image",
		"primary, keeps stored drained":        "on its way: a has not begun yet",
		"less wished stored,":                  "on its way: a has not begun yet",
		"less stored,":                         "not met: a has the archive t 2h",
		"failing, keeps stored drained":        "not met: full (on a)",
		"cramped, keeps stored drained":        "not met: archiving pauses until b is back, because the backup target has no room for a second archive by a (full)",
		"cramped, keeps stored drained leaves": "on its way: a has not begun yet",
		"primary, keeps stored down":           "not met: b is unreachable",
		"untargeted, keeps stored drained":     "not met: apart from b, no working member has the backup target t",
		"untargeted, untargeted":               "not met: no member can begin it",
	} {
		j := resourceOf(members).Judge(Archive, func(host string) bool { return host == "b" })
		if got := string(j.State) + ": " + j.Cause; got != want {
			t.Errorf("%s: %q, want %q", members, got, want)
		}
	}
}

func TestChoiceSpreads(t *testing.T) {
	r, count := resourceOf("primary,,"), map[string]int{}
	for i := range 200 {
		r.Name = fmt.Sprint("r", i)
		count[r.Choose(Retention)+r.Choose(Archive)]++
	}
	if len(count) != 2 || min(count["bb"], count["cc"]) < 70 {
		t.Error(count)
	}
}

// findLoss draws all that other nodes can write, and returns a case in which next takes something from a member.
func findLoss(seed uint64, next func(Resource, Member) Settings) string {
	random := rand.New(rand.NewPCG(seed, 0))
	draw := func() Settings {
		s := settingsOf(random.IntN(3), []string{"t", "u"}[random.IntN(2)])
		s.Retention.Daily, s.Retention.MaxSize = random.IntN(2), random.Int64N(3)<<20
		s.Archive.Daily, s.Archive.Lock = random.IntN(2), random.Int64N(2)*3600
		return s
	}
	for range 5000 {
		r := resourceOf([]string{",", "wished,keeps", "protected,dead", "primary,more"}[random.IntN(4)])
		m := r.Member("a")
		r.Wanted, m.Settings = draw(), draw()
		if random.IntN(2) == 0 {
			m.Taken = m.Settings
		}
		n := next(r, *m)
		p, q, a, b := m.Retention, n.Retention, m.Archive, n.Archive
		if (p.Keep > 0 && (q.Keep < p.Keep || q.Daily < p.Daily || uint64(q.MaxSize-1) < uint64(p.MaxSize-1) || (m.Protected && p != q))) ||
			(a.Keep > 0 && (b.Target != a.Target || b.Keep < a.Keep || b.Daily < a.Daily || b.Lock < a.Lock)) {
			return fmt.Sprintf("%+v gives %+v", r, n)
		}
	}
	return ""
}

func TestNoPolicyShortens(t *testing.T) {
	seed := testutil.Seed(t)
	if loss := findLoss(seed, Resource.Next); loss != "" {
		t.Error(loss)
	}
	if findLoss(seed, func(r Resource, _ Member) Settings { return r.Wanted }) == "" {
		t.Error("a member that obeys each wish loses nothing")
	}
}

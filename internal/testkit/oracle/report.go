package oracle

import (
	"fmt"
	"maps"
	"math"
	"sort"
	"time"
)

// cuts checks that at most one request is cut: the log has one end.
func (p *proof) cuts() {
	if p.opt.RecordSectors == 0 {
		return
	}
	first := int32(none)
	for i := range p.c.reqs[:p.live] {
		w := &p.c.reqs[i]
		if p.need[i] == 0 || p.need[i] == w.n || p.absent(int32(i)) == w.n || (p.opt.Torn && !p.completed(w)) {
			continue
		}
		if first == none {
			first = int32(i)
			continue
		}
		s := w.first + p.need[i] - 1
		p.violate(Violation{Rule: RuleTorn, Sector: s, Sectors: 1, Visible: w.number, Missing: w.number, Counterexample: p.c.reqs[first].number,
			Text: fmt.Sprintf("%s is cut after sector %d, and so is %s: a history ends only once, so that only its last request can be cut",
				p.request(int32(i)), s, p.request(first))})
	}
}

// maxPresent returns for each request how many of its sectors, from the first, may be in the image. The sectors alone do
// not tell that for a request that later zeroings and trims cover. But a missing request covers nothing, and an ordered
// image has no request that was submitted after a missing one was acknowledged. Both rules are applied until nothing
// changes.
func (p *proof) maxPresent() []int64 {
	sectors := make([]int64, p.live)
	q := *p // q.live and q.absentees exclude the missing requests
	q.absentees = map[int32]bool{}
	maps.Copy(q.absentees, p.absentees)
	for {
		horizon := uint64(math.MaxUint64) // the first acknowledgement of a missing request
		for i := int32(q.live) - 1; i >= 0; i-- {
			w := &p.c.reqs[i]
			sectors[i] = q.absent(i)
			if w.void || sectors[i] == w.n {
				continue
			}
			if !p.opt.mayCut(w) {
				sectors[i] = 0
			}
			if sectors[i] == 0 {
				q.absentees[i] = true
			}
			if p.completed(w) {
				horizon = min(horizon, w.complete)
			}
		}
		live := sort.Search(q.live, func(i int) bool { return p.c.reqs[i].number > horizon })
		if live == q.live || p.v.unsure || !p.v.OK() {
			return sectors
		}
		clear(sectors[live:])
		q.live = live
	}
}

// summary fills in the figures and what Resolve needs.
func (p *proof) summary() {
	v, c := p.v, p.c
	for s, cls := range p.seen.cls {
		switch {
		case cls == clsStamp:
			v.Stamped++
			v.Youngest = max(v.Youngest, c.reqs[p.seen.vis[s]].number)
		case cls == clsBase:
			v.Initial++
		case cls == clsOther, cls == clsAbsent:
			v.Other++
		default:
			v.Zero++
		}
	}
	var oldest time.Time
	possible := p.maxPresent()
	for i := range c.reqs[:p.live] {
		w := &c.reqs[i]
		if w.void {
			continue
		}
		acked := p.completed(w)
		if p.need[i] > 0 {
			v.Must++
			if acked {
				v.Low++
			}
			v.present = append(v.present, part{w.number, p.need[i]})
		}
		if possible[i] == w.n {
			continue
		}
		v.missing = append(v.missing, part{w.number, possible[i]})
		if acked {
			v.Lag++
			if r := find(c.all, w.number); oldest.IsZero() || r.When.Before(oldest) {
				oldest = r.When
			}
		}
	}
	if !oldest.IsZero() {
		v.Age = time.Since(oldest)
	}
}

// request describes request i.
func (p *proof) request(i int32) string {
	if i == none {
		return "the content before the test"
	}
	w := &p.c.reqs[i]
	s := fmt.Sprintf("%s %d (sectors %d to %d, submitted at %d", w.kind, w.number, w.first, w.first+w.length-1, w.number)
	if p.completed(w) {
		return s + fmt.Sprintf(", acknowledged at %d)", w.complete)
	}
	return s + ", not acknowledged)"
}

// explain is the text of a contradiction.
func (p *proof) explain(rule Rule, i int32, s int64, counterexample int32) string {
	text := fmt.Sprintf("sector %d (byte %d) shows %s instead of %s", s, s*SectorSize, p.request(p.choice[s]), p.request(i))
	switch rule {
	case RuleUndurable:
		why := "it was acknowledged before the cut at"
		if p.opt.Durable == Flushed {
			why = "it was acknowledged, and durable by FUA or by a later flush that was answered, before the cut at"
			if p.c.reqs[i].kind == KindFUA {
				why = "it was acknowledged with FUA before the cut at"
			} else if p.c.reqs[i].complete <= p.opt.Settled {
				why = fmt.Sprintf("it was acknowledged by %d, and all that was had to be durable before the cut at", p.opt.Settled)
			}
		}
		return fmt.Sprintf("%s: %s %d", text, why, p.opt.AsOf)
	case RuleWentBack:
		return fmt.Sprintf("%s: an earlier image (as of %d) contained it", text, p.opt.Since.AsOf)
	case RuleTorn:
		return fmt.Sprintf("%s, of which other sectors are visible or implied", text)
	}
	return fmt.Sprintf("%s, which had been acknowledged before %s, which the image contains, was submitted", text, p.request(counterexample))
}

// describe is the text of a finding about a single sector.
func (p *proof) describe(f finding) string {
	text := fmt.Sprintf("sector %d (byte %d) ", f.sector, f.sector*SectorSize)
	st := f.stamp
	switch f.rule {
	case RuleGarbage:
		return text + "holds neither an intact stamp nor zeros nor the content before the test"
	case RuleForeign:
		return text + fmt.Sprintf("belongs to run %d (write %d, branch %d), not to run %d", st.Run, st.Write, st.Branch, p.c.cfg.Run)
	case RuleBranch:
		return text + fmt.Sprintf("shows write %d of branch %d, which does not belong to the history of branch %d",
			st.Write, st.Branch, p.c.cfg.Branch)
	case RuleUnknown:
		return text + fmt.Sprintf("shows write %d of branch %d, which no client had submitted as a write by %d",
			st.Write, st.Branch, p.opt.AsOf)
	case RuleResurrected:
		return text + fmt.Sprintf("shows write %d, which is known to have been lost before", st.Write)
	}
	return text + fmt.Sprintf("shows sector %d of %d of write %d, which belongs elsewhere", st.Index, st.Length, st.Write)
}

package status

import (
	"cmp"
	"fmt"
	"path"
	"strings"
	"time"

	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/internal/sys/lists"
)

// TakeoverReport is one automatic failover.
type TakeoverReport struct {
	From    string        `json:"old_primary"`
	To      string        `json:"new_primary"`
	Time    time.Time     `json:"time"`
	Age     float64       `json:"age_seconds"`
	Cause   string        `json:"cause"`            // silent, disk or log
	MaxLoss float64       `json:"max_loss_seconds"` // 0: no flushed write is lost
	Saved   []SavedWrites `json:"saved,omitempty"`
}

// SavedWrites are the lost writes that a member has saved before its rejoin.
type SavedWrites struct {
	Host  string   `json:"host"`
	Bytes int64    `json:"lost_bytes"`
	Span  float64  `json:"lost_seconds"`
	Files []string `json:"files"` // below the root of the tree
}

func recentFailovers(c *Context, record schema.RoleRecord, members []string) []TakeoverReport {
	list := []TakeoverReport{}
	for _, e := range record.Takeovers {
		t := TakeoverReport{From: e.From, To: e.To, Time: e.At.Time().UTC(), Age: *wording.Seconds(max(0, c.Age(e.At))),
			Cause: string(e.Cause), MaxLoss: e.MaxLoss.Seconds()}
		for _, m := range members {
			link := schema.Rejoin.Of(c.Resource(), m).Read(c.Tree)
			if s := link.V; s.Term == e.Term && link.Stamp >= e.At && len(s.Files) > 0 { // earlier voters had the same terms
				files := lists.Map(s.Files, func(name string) string { return path.Join(c.Resource().Dir(), name) })
				t.Saved = append(t.Saved, SavedWrites{m, s.Bytes, *wording.Seconds(s.Span), files})
			}
		}
		list = append(list, t)
	}
	return list
}

var causeTexts = map[schema.TakeoverCause]string{
	schema.CauseSilence: "was unreachable", schema.CauseDisk: "had a disk failure", schema.CauseLog: "had a log failure",
}

// Event tells the cause and the upper limit of the data loss. The subject of the text is the resource.
func (t TakeoverReport) Event() string {
	cause := TakeoverCauseText(schema.TakeoverCause(t.Cause))
	return fmt.Sprintf("failed over from %s to %s because %s %s, and lost %s", t.From, t.To, t.From, cause, lossText(t.MaxLoss))
}

// TakeoverCauseText returns the cause of an automatic failover in words that continue the name of the old primary.
func TakeoverCauseText(cause schema.TakeoverCause) string {
	return cmp.Or(causeTexts[cause], "had failed")
}

// String adds the age and the saved writes to Event.
func (t TakeoverReport) String() string {
	return strings.TrimSuffix(wording.RoughSpan(t.Age)+" ago it "+t.Event()+"; "+t.savedText(), "; ")
}

func (t TakeoverReport) savedText() string {
	return strings.Join(lists.Map(t.Saved, func(s SavedWrites) string {
		return fmt.Sprintf("%s has saved %s of lost writes, which span %.1f s, in %s", s.Host, wording.Bytes(s.Bytes), s.Span, strings.Join(s.Files, ", "))
	}), "; ")
}

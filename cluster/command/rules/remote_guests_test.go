package rules

import (
	"fmt"
	"testing"

	"mars/internal/format/schema"
)

func TestCheckGuests(t *testing.T) {
	used := served.With("actual-a/open-count", "1")
	for _, c := range []struct{ name, host, guests, owner, want string }{
		{"no guest", "a", ``, "", ""},
		{"the owner", "a", `"web/1"`, "web", ""},
		{"renamed", "a", `"web/1"`, "www/1", ""},
		{"no owner", "a", `"web"`, "", "guest web uses it on a"},
		{"another owner", "a", `"db"`, "web", "guest db"},
		{"two guests", "a", `"web/1","db/2"`, "web/1", "guest db"},
		{"a reader elsewhere", "c", `"db/2"`, "web/1", ""},
	} {
		tree := used.With("guests-"+c.host, `{"names":[`+c.guests+`]}`)
		wantRefusal(t, c.name, CheckOpen(tree, "r", "b", schema.Attachment{Migrate: true, Owner: c.owner}), c.want)
		tree = tree.With("guests-b", `{"names":["`+c.owner+`"]}`)
		wantRefusal(t, c.name+", recorded on the target", CheckOpen(tree, "r", "b", schema.Attachment{Migrate: true}), c.want)
	}
}

func TestCheckResume(t *testing.T) {
	at := func(second int) string { return fmt.Sprintf(`{"changed":%d000000000}`, second) }
	saved := served.With("guests-a", at(5), "guests-c", at(4), "actual-b/epoch", "4.000000000")
	wantRefusal(t, "unchanged", CheckResume(saved, "r", "a"), "")
	wantRefusal(t, "without a record", CheckResume(saved, "r", "b"), "")
	wantRefusal(t, "a later guest", CheckResume(saved.With("guests-c", at(6)), "r", "a"), "used it on c")
	wantRefusal(t, "a later epoch", CheckResume(saved.With("actual-b/epoch", "6.000000000"), "r", "a"), "rollback")
}

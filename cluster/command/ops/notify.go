package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"mars/cluster/command/control"
	"mars/cluster/model/message"
	"mars/cluster/model/refusal"
	"mars/internal/format/schema"
	"mars/internal/format/wording"
	"mars/symlinktree"
)

// This file has the command that tries the destinations of notifications.

// TestNotifications lets the marsd of this node send a message to each of its destinations. marsd does that itself, because its
// settings and its environment are what has to work.
func TestNotifications(ctx context.Context, s *control.Session) error {
	if err := s.NeedDaemon(ctx); err != nil {
		return err
	}
	destinations := message.PublishedNotices(s.Tree.Snapshot(), s.Node)
	if len(destinations) == 0 {
		return refusal.NotFound.New("add one: marsadm setup --notify mailto:root", "marsd on %s has no destination for notifications", s.Node)
	}
	if s.DryRun {
		s.Plan("would send a test message to %s", wording.Count(len(destinations), "destination", "destinations"))
		return nil
	}
	results, err := askNotifier(ctx, s)
	if err != nil {
		return err
	}
	var failures []string
	for _, r := range results {
		switch {
		case r.Error == "":
			s.Inform("%s has accepted the test message", r.Name)
		case r.Output == "":
			failures = append(failures, r.Name+": "+r.Error)
		default:
			failures = append(failures, r.Name+": "+r.Error+": "+r.Output)
		}
	}
	if len(failures) > 0 {
		return refusal.Failed.New("repair that, or correct the setting and reload marsd; then repeat this command",
			"%s cannot send notifications to %s", s.Node, strings.Join(failures, "; "))
	}
	return nil
}

// askNotifier returns the results in the order of their names. It leaves none in the tree, because they can quote a program.
func askNotifier(ctx context.Context, s *control.Session) (results []schema.NotifyResult, err error) {
	token := rand.Text()
	request, err := s.Request(schema.NotifyRequest.Of(s.Node).To(token))
	if err != nil {
		return nil, err
	}
	defer request.Withdraw()
	var links []string
	err = request.Await(ctx, s.Node, "all destinations have answered", func(t *symlinktree.Snapshot) (bool, string) {
		results, links = answers(t, s.Node, token)
		if len(results) == 0 {
			return false, ""
		}
		return len(results) == results[0].Of, fmt.Sprintf("%d of %d have answered", len(results), results[0].Of)
	})
	for _, link := range links {
		err = cmp.Or(err, s.Tree.Unlink(link))
	}
	slices.SortFunc(results, func(a, b schema.NotifyResult) int { return cmp.Compare(a.Name, b.Name) })
	return results, err
}

func answers(t *symlinktree.Snapshot, node, token string) (results []schema.NotifyResult, links []string) {
	for at, e := range schema.NotifyAnswer.Row.In(t.List(schema.LocalDir.Of(node).Path)) {
		if r := schema.NotifyAnswer.Of(node, at.Key).Get(t); r.Token == token {
			results = append(results, r)
			links = append(links, e.Path)
		}
	}
	return results, links
}

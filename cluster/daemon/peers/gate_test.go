package peers

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"mars/cluster/model/buildtag"
	"mars/internal/format/schema"
	"mars/internal/sys/build"
	"mars/symlinktree"
	"mars/transport"
)

func TestGateAdmitsNeighbouringLevels(t *testing.T) {
	s := newSet(t, "b")
	for distance, older := range map[int]string{-2: "b", -1: "", 0: "", 1: "", 2: "a"} {
		err := s.gate.Admit(transport.Credential{Node: "b", Certified: true, Level: build.Level + distance, Version: "x"})
		got := ""
		if refusal, ok := errors.AsType[*releaseError](err); ok {
			got = refusal.Older()
		} else if err != nil {
			t.Fatal(err)
		}
		if got != older {
			t.Errorf("at a distance of %d the node to upgrade is %q, want %q", distance, got, older)
		}
	}
}

// linksOfLevel returns the status links of a node b that runs the release of a level.
func linksOfLevel(level int, stamp symlinktree.Stamp) statusLinks {
	tag := buildtag.Of(fmt.Sprint("0.", level))
	entry := func(path, value string) transport.TreeEntry {
		return transport.TreeEntry{Path: path, Value: value, Stamp: int64(stamp)}
	}
	return statusLinks{entry(schema.Buildtag.Of("b").To(tag)), entry(schema.Capability.Of("b").To(schema.Capable{Level: level, Tag: tag}))}
}

// A peer whose certificate names no release is judged by its own links, and by the tree if it does not answer.
func TestGateAsksPeerWithoutLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSet(t, "b")
		var answer statusLinks
		questions := 0
		s.gate.unannounced.fetch = func(string, string) (statusLinks, error) {
			questions++
			if answer == nil {
				return nil, transport.ErrTimeout
			}
			return answer, nil
		}
		dialed := false
		want := func(situation, serial string, admitted bool, asked int) {
			t.Helper()
			questions = 0
			err := s.gate.Admit(transport.Credential{Node: "b", Certified: true, Serial: serial, Dialed: dialed})
			if errors.Is(err, transport.ErrRelease) == admitted || questions != asked {
				t.Errorf("%s: %v after %d questions, want admission %v after %d", situation, err, questions, admitted, asked)
			}
		}
		storeLevel := func(level int) {
			for _, e := range linksOfLevel(level, 0) {
				if err := s.tree.Touch(e.Path, e.Value); err != nil {
					t.Fatal(err)
				}
			}
		}

		want("nothing is known", "1", true, 1)
		storeLevel(6)
		want("the tree has an old release", "1", false, 0)
		answer = linksOfLevel(6, s.tree.Clock().Now())
		want("it has started, and has not published its new release yet", "2", false, 1)
		answer = linksOfLevel(7, s.tree.Clock().Now())
		time.Sleep(2 * refusalLife)
		want("only its own tree has the new release", "2", true, 1)
		time.Sleep(2 * refusalLife)
		want("a further connection", "2", true, 0)
		storeLevel(7)
		answer = linksOfLevel(6, s.tree.Clock().Now())
		want("it has gone back", "3", false, 1)
		answer = nil
		storeLevel(7)
		want("it cannot be reached, and a third node tells of its upgrade", "4", true, 1)
		want("a further request of that peer", "4", true, 0)
		want("a connection from before a change of the secret", "2", true, 0)
		answer = linksOfLevel(6, s.tree.Clock().Now())
		dialed = true
		want("it can be reached again", "4", false, 1)
	})
}

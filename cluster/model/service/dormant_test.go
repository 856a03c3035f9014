package service

import (
	"strings"
	"testing"

	"mars/internal/format/conf"
	"mars/internal/format/schema"
)

func TestDormantServiceDoesNotFollow(t *testing.T) {
	const (
		tag     = "marsd-userspace[0.6]"
		refuses = `{"state":"stopped","allows_none":true}`
		allows  = `{"state":"stopped"}`
		missing = ".deleted"
	)
	for reports, dormant := range map[[2]string]bool{
		{refuses, refuses}: true,
		{missing, refuses}: true,
		{refuses, allows}:  false,
		{allows, refuses}:  false,
		{missing, missing}: false,
	} {
		tree := created().With("actual-a/service", reports[0], "actual-b/service", reports[1])
		set := func(path, value string) { tree[path] = value }
		for _, host := range []string{"a", "b"} {
			set(schema.Buildtag.Of(host).To(tag))
			set(schema.Capability.Of(host).To(schema.Capable{Level: 6, Tag: tag}))
		}
		if IsDormant(tree, "r") != dormant || Follows(tree, "r") == dormant {
			t.Errorf("with the reports %v, dormant has to be %v", reports, dormant)
		}
	}
}

func TestAdvisedWordsAllowService(t *testing.T) {
	for want, links := range map[string][]string{
		"/srv/db /srv/db/data 192.0.2.10 a.service b.service suid": nil,
		"/srv/r 192.0.2.10 a.service b.service":                    {"defaults/service-mount", ".deleted", "defaults/service-mount-top", ".deleted"},
	} {
		tree := created().With(links...)
		words := Wanted(tree, "r").AllowanceWords("r")
		allowed, err := conf.ParseAllowance(words)
		obstacles := For(tree, "r", "a").Obstacles(allowed)
		if err != nil || len(obstacles) > 0 || strings.Join(words, " ") != want {
			t.Errorf("%v (%v) leave %v, want %s", words, err, obstacles, want)
		}
	}
}

package service

import (
	"slices"

	"mars/internal/format/conf"
	"mars/internal/format/input"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// IsDormant reports whether no member allows any part of the service. The primary role then moves as if there were no
// keys. Members without a report do not count, and a report about former keys does. So neither a new member nor an
// unreachable one changes the result.
func IsDormant(t symlinktree.Reader, r symlinktree.Resource) bool {
	for _, m := range symlinktree.Members(t, r) {
		if report := schema.Service.Of(r, m).Get(t); report.AllowsNone {
			return !IsAllowedElsewhere(t, r, m)
		}
	}
	return false
}

// IsAllowedElsewhere reports whether another member than host allows or runs a part of the service.
func IsAllowedElsewhere(t symlinktree.Reader, r symlinktree.Resource, host string) bool {
	return slices.ContainsFunc(symlinktree.Members(t, r), func(m string) bool {
		report, reports := schema.Service.Of(r, m).Lookup(t)
		return m != host && reports && !report.AllowsNone
	})
}

// HasAllowedPart reports whether a node allows one of the volumes or units, or the address.
func (l Local) HasAllowedPart(allowed conf.Allowance) bool {
	allowsVolume := func(v Volume) bool {
		if v.Path == "" {
			return allowed.AllowsFilesystems()
		}
		return allowed.AllowsPath(v.Path)
	}
	allowsUnit := slices.ContainsFunc(slices.Concat(l.Units, l.Held), allowed.AllowsUnit)
	return allowsUnit || slices.ContainsFunc(l.Volumes, allowsVolume) || allowed.AllowsAddress(l.Address.Addr())
}

// AllowanceWords returns a value of the setting allow-services with which each node allows the service of r.
func (w Spec) AllowanceWords(r symlinktree.Resource) (words []string) {
	var nothing conf.Allowance
	for _, v := range w.Volumes {
		if v.Path != "" {
			words = append(words, v.Path)
		}
		words = append(words, slices.DeleteFunc(input.Words(v.Options), nothing.AllowsOption)...)
	}
	if len(words) == 0 && len(w.Volumes) > 0 {
		words = append(words, "/srv/"+string(r)) // any directory allows file systems
	}
	words = append(words, w.Units...)
	for _, address := range w.Addresses {
		words = append(words, address.Addr().String())
	}
	slices.Sort(words)
	return slices.Compact(words)
}

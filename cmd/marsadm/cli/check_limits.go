package cli

import (
	"mars/cluster/model/setting"
	"mars/cluster/status"
	"mars/cmd/marsadm/macro"
)

var (
	optCheckLag    = limitOption("lag", status.DefaultLimits().Lag, "seconds that a secondary may be behind (300:3600)")
	optCheckRest   = limitOption("rest", status.DefaultLimits().Rest, "backlog: bytes of log that may wait for replay (1G:10G)")
	optCheckSilent = limitOption("silent", status.DefaultLimits().Silent,
		"seconds that a host may be unreachable (60:300; a primary 10:30)")
	optCheckUsed = limitOption("used", status.DefaultLimits().Used,
		"used space in the file system of the tree, in percent (70:85)")
	optCheckFree = limitOption("free", status.DefaultLimits().Free,
		"free bytes in that file system (8G:4G, at most 10%:5% of it)")

	limitOptions = uses(optCheckLag, optCheckRest, optCheckSilent, optCheckUsed, optCheckFree)
)

// limitOption returns the option --check-NAME.
func limitOption(name string, standard status.Limit, help string) *typedOption[status.Limit] {
	parse := func(text string) (status.Limit, error) {
		l, err := setting.ParseLimit(name, text)
		return status.Limit(l), err
	}
	return newOption(standard, parse, option{name: "check-" + name, value: "WARN:CRIT", repeated: replaces, help: help})
}

func (s *session) limits() status.Limits {
	l := status.DefaultLimits()
	l.Lag = optCheckLag.of(s)
	l.Rest = optCheckRest.of(s)
	l.Silent = optCheckSilent.of(s)
	l.Used = optCheckUsed.of(s)
	l.Free = optCheckFree.of(s)
	return l
}

// withLimits returns a context that rates the problems of a resource by the thresholds of the --check options.
func (s *session) withLimits(res string) *macro.Context {
	c := s.context(res)
	c.Limits = new(s.limits())
	return c
}

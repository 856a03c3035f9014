package adm

import (
	"context"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"mars/internal/admin/change"
	"mars/internal/admin/refusal"
	"mars/internal/input"
	"mars/symlinktree"
)

func trafficVerbs() []verb {
	return []verb{
		{name: "set-traffic-limit", args: "{log|sync|tree} KIB/S [PEER]", help: "limit what this host sends to each peer, or to one; 0 = no limit", min: 2, max: 3, run: setTrafficLimit},
		{name: "set-resource-traffic-limit", args: "RES {log|sync} KIB/S", help: "limit what this host sends of a resource, to all peers together", res: oneRes, min: 2, max: 2, each: setResourceTrafficLimit},
		{name: "get-traffic-limit", help: "print the limits of this host, those of resources, too", readOnly: true, run: getTrafficLimit},
	}
}

// trafficLimit checks class and rate of a limit, and returns name and value of its link. A rate is KiB a second, or a size with a unit.
func trafficLimit(class, rate string, classes ...string) (key, value string, err error) {
	if !slices.Contains(classes, class) {
		return "", "", refusal.Usage("%q is not one of %s", class, strings.Join(classes, ", "))
	}
	n, err := strconv.ParseInt(rate, 10, 64)
	if size := strings.TrimSuffix(rate, "/s"); err != nil && strings.ContainsAny(size, "KMG") && !strings.HasSuffix(size, "b") { // Mb would be bits
		if n, err = input.Size(size, input.Binary); n >= 1024 {
			n /= 1024
		} else {
			n = min(n, 1)
		}
	}
	if err != nil || n < 0 || n > math.MaxInt32 {
		return "", "", refusal.Usage("%q is not a number of KiB per second, 0 or more, nor a size like 10M", rate)
	}
	return symlinktree.TrafficLimit + class, strconv.FormatInt(n, 10), nil
}

func setTrafficLimit(_ context.Context, s *session, args []string) error {
	key, rate, err := trafficLimit(args[0], args[1], "log", "sync", "tree")
	if err != nil {
		return err
	}
	if len(args) > 2 {
		peer := args[2]
		if _, known := s.Tree.Get(symlinktree.IPPath(peer)); !known || peer == s.Host {
			return refusal.New("marsadm lowlevel-ls-host-ips", "%s is no peer of %s", peer, s.Host)
		}
		key += "-" + peer
	}
	return s.Apply([]change.Op{change.Set(symlinktree.HostDefaultsPath(s.Host, key), rate)})
}

func setResourceTrafficLimit(_ context.Context, j *job) error {
	key, rate, err := trafficLimit(j.args[0], j.args[1], "log", "sync")
	if err != nil {
		return err
	}
	return j.Apply([]change.Op{change.Set(j.Res.HostDefaultsPath(j.Host, key), rate)})
}

func getTrafficLimit(_ context.Context, s *session, _ []string) error {
	dirs := []string{filepath.Dir(symlinktree.HostDefaultsPath(s.Host, symlinktree.TrafficLimit))}
	for _, r := range symlinktree.Resources(s.Tree) {
		dirs = append(dirs, filepath.Dir(r.HostDefaultsPath(s.Host, symlinktree.TrafficLimit)))
	}
	for _, dir := range dirs {
		for _, e := range s.Tree.List(dir) {
			if strings.HasPrefix(filepath.Base(e.Path), symlinktree.TrafficLimit) {
				s.print("%s %s\n", e.Path, e.Value)
			}
		}
	}
	return nil
}

package csi

import (
	"context"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"mars/cluster/admin"
	"mars/internal/format/input"
)

func topologyOf(host string) *csi.Topology {
	return &csi.Topology{Segments: map[string]string{TopologyKey: host}}
}

func hostsOf(list []*csi.Topology) (hosts []string) {
	for _, t := range list {
		if host := t.GetSegments()[TopologyKey]; host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func (c *controller) GetCapacity(ctx context.Context, req *csi.GetCapacityRequest) (*csi.GetCapacityResponse, error) {
	p, err := c.parameters(ctx, req.Parameters)
	if err != nil {
		return nil, err
	}
	pools, err := c.Admin.Pools(ctx)
	size := largestVolume(pools, p, req.AccessibleTopology.GetSegments()[TopologyKey])
	return &csi.GetCapacityResponse{AvailableCapacity: size, MaximumVolumeSize: wrapperspb.Int64(size)}, err
}

// largestVolume returns the size of the largest volume that fits with one replica on host, or anywhere if host is "".
// Only a local volume needs a replica on the node of its pod.
func largestVolume(pools []admin.Pool, p parameters, host string) (size int64) {
	domain := func(pool admin.Pool) string { // no two replicas share one
		if p.Spread != "" {
			return input.Lookup(pool.Labels, p.Spread)
		}
		return pool.Node
	}
	pools = slices.DeleteFunc(slices.Clone(pools), func(pool admin.Pool) bool {
		return pool.Problem != "" || (p.Pool != "" && pool.Name != p.Pool) || domain(pool) == ""
	})
	for _, first := range pools {
		if host != "" && first.Node != host && p.Access == local {
			continue
		}
		fits := map[string]int64{domain(first): first.Free}
		for _, other := range pools {
			if other.Node != first.Node {
				fits[domain(other)] = max(fits[domain(other)], min(other.Free, first.Free))
			}
		}
		if sizes := slices.Sorted(maps.Values(fits)); len(sizes) >= p.Copies {
			size = max(size, sizes[len(sizes)-p.Copies])
		}
	}
	return size
}

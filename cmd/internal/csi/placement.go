package csi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/logkey"
)

// provision creates the resource. If content is the task of a snapshot, the node of that snapshot becomes the primary.
func (c *controller) provision(ctx context.Context, id string, v volumeRecord, content task, req *csi.CreateVolumeRequest) error {
	p := v.Parameters
	o := admin.ProvisionOptions{Size: v.Size, Copies: p.Copies, Pool: p.Pool, Spread: p.Spread, ReplaceAfter: p.ReplaceAfter,
		BlockSize: p.BlockSize, NoDefaults: true}
	if _, err := c.Admin.Placement(ctx, id); err != nil { // else an earlier call has chosen the nodes
		s, err := c.survey(ctx, v, req)
		if err != nil {
			return unfinished(err)
		}
		if err := s.choose(&o, content.Host); err != nil {
			return err
		}
	}
	if content.Volume != "" { // partition tables and file systems count in blocks
		source, err := c.status(ctx, content.Volume)
		if err != nil {
			return err
		}
		o.BlockSize = source.BlockSize
	}
	_, err := c.Admin.Provision(ctx, id, o)
	return err
}

// survey has the facts from which the driver chooses the nodes of a volume. All names are those of the MARS cluster.
type survey struct {
	selected             string           // the node that the scheduler has chosen for the pod; "": none
	access               access           // of the volume
	requisite, preferred []string         // of the request
	free                 map[string]int64 // size of the largest disk that fits
	nodes                map[string]kube.Node
	selector             map[string]string // the labels that the pod demands of a node
	siblings             map[string]int    // how many other volumes of the pod a node has
	unplaced             int64             // size of the volumes of the pod that have no nodes yet, with this one
}

func (c *controller) survey(ctx context.Context, v volumeRecord, req *csi.CreateVolumeRequest) (*survey, error) {
	// The pools are read before the other claims: a claim that is still unplaced afterwards has not taken their space.
	pools, poolsErr := c.Admin.Pools(ctx)
	claim, claimErr := c.claimOf(ctx, req)
	nodes, err := c.Platform.Nodes(ctx)
	if err := cmp.Or(poolsErr, claimErr, c.optional(err)); err != nil {
		return nil, err
	}
	where := req.AccessibilityRequirements
	s := &survey{
		selected: kube.MarsName(claim.SelectedNode()), requisite: hostsOf(where.GetRequisite()), preferred: hostsOf(where.GetPreferred()),
		free: map[string]int64{}, nodes: map[string]kube.Node{}, siblings: map[string]int{}, unplaced: v.Size, access: v.Parameters.Access,
	}
	for _, p := range pools {
		if p.Problem == "" && p.Name == cmp.Or(v.Parameters.Pool, p.Name) {
			s.free[p.Node] = max(s.free[p.Node], p.Free)
		}
	}
	for _, n := range nodes {
		s.nodes[kube.MarsName(n.Metadata.Name)] = n
	}
	if claim.Metadata.Name == "" {
		return s, nil
	}
	return s, c.surveyPod(ctx, s, claim)
}

// surveyPod adds the facts about the pod that waits for a claim.
func (c *controller) surveyPod(ctx context.Context, s *survey, claim kube.Claim) error {
	pod, err := c.Platform.WaitingPod(ctx, claim)
	s.selector = pod.Spec.NodeSelector
	for _, name := range pod.Claims() {
		if name == claim.Metadata.Name {
			continue
		}
		other, err := c.Platform.Claim(ctx, claim.Metadata.Namespace, name)
		if c.optional(err) != nil {
			return err
		}
		placed, _ := c.Admin.Placement(ctx, volumeID(other.Volume())) // it can belong to another driver
		for _, host := range placed.Nodes {
			s.siblings[host]++
		}
		if placed.Nodes == nil && other.Spec.VolumeName == "" {
			s.unplaced += other.Size()
		}
	}
	return c.optional(err)
}

// optional drops an error of the API that a repetition would not cure. Older manifests do not grant all rights.
func (c *controller) optional(err error) error {
	if errors.Is(err, kube.ErrNotAvailable) {
		c.Log.Warn("placing a volume without a fact from Kubernetes", logkey.Err, err)
		return nil
	}
	return err
}

// choose sets the required and the preferred nodes. holder has the content of the volume; "": it begins empty.
func (s *survey) choose(o *admin.ProvisionOptions, holder string) error {
	onlyCopyTaken := holder != "" && o.Copies == 1
	if s.access != local && (s.free[s.selected] < o.Size || onlyCopyTaken) {
		s.selected = "" // the pod runs there without a replica
	}
	required := []string{holder, s.selected}
	if len(s.requisite) < o.Copies { // CSI then asks for all of them, and for any further nodes
		required = append(required, s.requisite...)
	} else {
		o.Allowed = s.requisite
		if holder != "" && !slices.Contains(o.Allowed, holder) {
			return status.Errorf(codes.ResourceExhausted, "the source is on %s, which the StorageClass does not allow", holder)
		}
	}
	for _, host := range required {
		if host != "" && !slices.Contains(o.Nodes, host) && len(o.Nodes) < o.Copies {
			o.Nodes = append(o.Nodes, host)
		}
	}
	if s.selected != "" && slices.Contains(o.Nodes, s.selected) && s.free[s.selected] < o.Size { // the scheduler then chooses again
		return status.Errorf(codes.ResourceExhausted, "%s, the node of the pod, has no pool with %d bytes free", s.selected, o.Size)
	}
	// A pod with one claim follows its volume. With further claims it could run nowhere.
	if s.selected != "" && !slices.Contains(o.Nodes, s.selected) && (len(s.siblings) > 0 || s.unplaced > o.Size) {
		return status.Errorf(codes.ResourceExhausted, "the only copy has to be on %s, which has the source, so the pod has to run there", holder)
	}
	o.Preferred = slices.SortedStableFunc(slices.Values(slices.Sorted(maps.Keys(s.free))), s.compare)
	return nil
}

// compare orders two nodes by how well they let the pod fail over. The order of the request is the same for all claims
// of a pod, so claims that are placed at the same time agree, too.
func (s *survey) compare(a, b string) int {
	position := func(host string) uint { return uint(slices.Index(s.preferred, host)) } // a missing one comes last
	return cmp.Or(
		cmp.Compare(s.siblings[b], s.siblings[a]),
		cmp.Compare(s.unsuitability(a), s.unsuitability(b)),
		cmp.Compare(min(s.free[b], s.unplaced), min(s.free[a], s.unplaced)),
		cmp.Compare(position(a), position(b)),
		cmp.Compare(s.free[b], s.free[a]))
}

// unsuitability is 0 for a node without taints, 1 for one with only taints of the node of the pod, and 2 for a node on
// which the pod probably cannot run.
func (s *survey) unsuitability(host string) int {
	node, tolerated := s.nodes[host], s.nodes[s.selected].Spec.Taints
	repels := func(t kube.Taint) bool { return t.Effect != "PreferNoSchedule" && !slices.Contains(tolerated, t) }
	if node.Spec.Unschedulable || slices.ContainsFunc(node.Spec.Taints, repels) || !node.HasLabels(s.selector) {
		return 2
	}
	return min(1, len(node.Spec.Taints))
}

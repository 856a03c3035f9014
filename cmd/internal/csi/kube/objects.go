package kube

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// OutOfServiceTaint states that a node is switched off.
const OutOfServiceTaint = "node.kubernetes.io/out-of-service"

// Metadata is the part that all objects have.
type Metadata struct {
	Name, Namespace, UID string
	Labels, Annotations  map[string]string
}

// Taint keeps pods away from a node.
type Taint struct{ Key, Value, Effect string }

type condition struct{ Type, Status string }

// Node is a machine of the cluster.
type Node struct {
	Metadata Metadata
	Spec     struct {
		Unschedulable bool
		Taints        []Taint
	}
	Status struct{ Conditions []condition }
}

// OutOfService reports whether the node has OutOfServiceTaint.
func (n Node) OutOfService() bool { return n.hasTaint(OutOfServiceTaint) }

// Leaving reports whether the node may be switched off soon: it is cordoned, an autoscaler drains it, or its kubelet says
// that it is not ready, as during a shutdown.
func (n Node) Leaving() bool {
	return n.Spec.Unschedulable || n.hasTaint("ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted") ||
		slices.Contains(n.Status.Conditions, condition{"Ready", "False"})
}

// Stays reports whether the node is neither leaving nor gone.
func (n Node) Stays() bool {
	return !n.Leaving() && !n.OutOfService() && !slices.Contains(n.Status.Conditions, condition{"Ready", "Unknown"})
}

func (n Node) hasTaint(keys ...string) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t Taint) bool { return slices.Contains(keys, t.Key) })
}

// HasLabels reports whether the node has all these labels.
func (n Node) HasLabels(want map[string]string) bool {
	for key, value := range want {
		if have, ok := n.Metadata.Labels[key]; !ok || have != value {
			return false
		}
	}
	return true
}

// Node reads a node. A deleted node is an error.
func (c *Client) Node(ctx context.Context, name string) (n Node, err error) {
	err = c.do(ctx, http.MethodGet, "nodes/"+url.PathEscape(name), nil, &n)
	return n, err
}

// Nodes reads all nodes.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	var list struct{ Items []Node }
	err := c.do(ctx, http.MethodGet, "nodes", nil, &list)
	return list.Items, err
}

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Metadata Metadata
	Spec     struct {
		VolumeName string
		Resources  struct{ Requests struct{ Storage string } }
	}
}

// SelectedNode returns the node that the scheduler has chosen for the pod of the claim; "" if there is none.
func (c Claim) SelectedNode() string {
	return c.Metadata.Annotations["volume.kubernetes.io/selected-node"]
}

// Volume returns the name that the volume of the claim has, or gets from the provisioner.
func (c Claim) Volume() string { return cmp.Or(c.Spec.VolumeName, "pvc-"+c.Metadata.UID) }

// Size returns the requested bytes; 0 if the quantity is no number with a unit from k to Pi.
func (c Claim) Size() int64 {
	const units = "KMGTP"
	text, base := strings.ReplaceAll(c.Spec.Resources.Requests.Storage, "k", "K"), 1000.0
	if binary, ok := strings.CutSuffix(text, "i"); ok {
		text, base = binary, 1024
	}
	digits := strings.TrimRight(text, units)
	size, _ := strconv.ParseFloat(digits, 64)
	return int64(size * math.Pow(base, float64(1+strings.IndexAny(units, text[len(digits):]))))
}

// Claim reads a claim.
func (c *Client) Claim(ctx context.Context, namespace, name string) (claim Claim, err error) {
	err = c.do(ctx, http.MethodGet, namespaced(namespace, "persistentvolumeclaims", name), nil, &claim)
	return claim, err
}

// Pod is a pod with its volumes.
type Pod struct {
	Metadata Metadata
	Spec     struct {
		NodeSelector map[string]string
		Volumes      []struct {
			Name                  string
			Ephemeral             *struct{}
			PersistentVolumeClaim *struct{ ClaimName string }
		}
	}
}

// Claims returns the names of the claims of the pod.
func (p Pod) Claims() (names []string) {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.PersistentVolumeClaim.ClaimName)
		} else if v.Ephemeral != nil {
			names = append(names, p.Metadata.Name+"-"+v.Name)
		}
	}
	return names
}

// WaitingPod returns a pending pod that uses a claim. It is empty if there is none.
func (c *Client) WaitingPod(ctx context.Context, claim Claim) (Pod, error) {
	var list struct{ Items []Pod }
	path := "namespaces/" + url.PathEscape(claim.Metadata.Namespace) + "/pods?fieldSelector=status.phase%3DPending"
	err := c.do(ctx, http.MethodGet, path, nil, &list)
	for _, p := range list.Items {
		if slices.Contains(p.Claims(), claim.Metadata.Name) {
			return p, err
		}
	}
	return Pod{}, err
}

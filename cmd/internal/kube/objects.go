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
	"time"
)

// OutOfServiceTaint states that a node is switched off.
const OutOfServiceTaint = "node.kubernetes.io/out-of-service"

// Metadata is the part that all objects have.
type Metadata struct {
	Name, Namespace, UID string
	Labels, Annotations  map[string]string
	OwnerReferences      []owner

	CreationTimestamp, DeletionTimestamp time.Time
}

type owner struct{ Controller bool }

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
	Status struct{ Conditions []nodeCondition }
}

type nodeCondition struct {
	condition
	LastTransitionTime time.Time
}

func (n Node) ready() (c nodeCondition) {
	if i := slices.IndexFunc(n.Status.Conditions, func(c nodeCondition) bool { return c.Type == "Ready" }); i >= 0 {
		c = n.Status.Conditions[i]
	}
	return c
}

// FailedSince returns since when the node is not ready. That counts only once a taint keeps new pods away from the
// node.
func (n Node) FailedSince() (since time.Time, failed bool) {
	c := n.ready()
	tainted := n.hasTaint("node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready")
	return c.LastTransitionTime, tainted && (c.Status == "False" || c.Status == "Unknown")
}

// OutOfService reports whether the node has OutOfServiceTaint.
func (n Node) OutOfService() bool { return n.hasTaint(OutOfServiceTaint) }

// Leaving reports whether the node may be switched off soon: it is cordoned, an autoscaler drains it, or its kubelet
// says that it is not ready, as during a shutdown.
func (n Node) Leaving() bool {
	return n.Spec.Unschedulable || n.hasTaint("ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted") || n.ready().Status == "False"
}

// Stays reports whether the node is neither leaving nor gone.
func (n Node) Stays() bool {
	return !n.Leaving() && !n.OutOfService() && n.ready().Status != "Unknown"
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

// VolumeID returns the ID that a CSI driver has for the volume of a claim; "" if the claim has no volume of that
// driver.
func (c *Client) VolumeID(ctx context.Context, driver, namespace, name string) (string, error) {
	claim, err := c.Claim(ctx, namespace, name)
	if claim.Spec.VolumeName == "" {
		return "", err
	}
	var volume struct {
		Spec struct {
			CSI struct{ Driver, VolumeHandle string }
		}
	}
	err = c.do(ctx, http.MethodGet, "persistentvolumes/"+url.PathEscape(claim.Spec.VolumeName), nil, &volume)
	if err != nil || volume.Spec.CSI.Driver != driver {
		return "", err
	}
	return volume.Spec.CSI.VolumeHandle, nil
}

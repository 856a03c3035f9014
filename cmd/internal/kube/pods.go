package kube

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"
)

// Pod is a pod with its volumes.
type Pod struct {
	Metadata Metadata
	Spec     struct {
		NodeSelector map[string]string
		Volumes      []struct {
			Name                  string
			Ephemeral             *struct{}
			PersistentVolumeClaim *struct{ ClaimName string }

			ConfigMap, DownwardAPI, EmptyDir, Image, Projected, Secret *struct{}
		}
	}
	Status struct{ Phase string }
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

// OtherStorage returns the name of a volume that is no claim, and can keep writes of the pod after its end; "" if there
// is none.
func (p Pod) OtherStorage() string {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim == nil && cmp.Or(v.Ephemeral, v.ConfigMap, v.DownwardAPI, v.EmptyDir, v.Image, v.Projected, v.Secret) == nil {
			return v.Name
		}
	}
	return ""
}

// Managed reports whether the pod has a controller, which replaces it after a deletion.
func (p Pod) Managed() bool {
	return slices.Contains(p.Metadata.OwnerReferences, owner{Controller: true})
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

// PodsOn returns the pods of a node that have not finished.
func (c *Client) PodsOn(ctx context.Context, node string) ([]Pod, error) {
	var list struct{ Items []Pod }
	err := c.do(ctx, http.MethodGet, "pods?fieldSelector="+url.QueryEscape("spec.nodeName="+node), nil, &list)
	return slices.DeleteFunc(list.Items, func(p Pod) bool { return p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" }), err
}

// DeletePod deletes a pod, but no later one of the same name. With force Kubernetes does not wait until the pod has
// stopped.
func (c *Client) DeletePod(ctx context.Context, p Pod, force bool) error {
	options := object{"preconditions": object{"uid": p.Metadata.UID}}
	if force {
		options["gracePeriodSeconds"] = 0
	}
	return c.send(ctx, http.MethodDelete, namespaced(p.Metadata.Namespace, "pods", p.Metadata.Name), options)
}

// Warn adds a warning to the events of a pod.
func (c *Client) Warn(ctx context.Context, p Pod, reason, message string) error {
	m, now := p.Metadata, time.Now().UTC().Format(time.RFC3339)
	return c.send(ctx, http.MethodPost, "namespaces/"+url.PathEscape(m.Namespace)+"/events", object{
		"metadata":       object{"generateName": m.Name + "-"},
		"involvedObject": object{"apiVersion": "v1", "kind": "Pod", "namespace": m.Namespace, "name": m.Name, "uid": m.UID},
		"source":         object{"component": "marscsi"},
		"type":           "Warning", "reason": reason, "message": message, "firstTimestamp": now, "lastTimestamp": now,
	})
}

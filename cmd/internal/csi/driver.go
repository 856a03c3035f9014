package csi

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path"
	"sync"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"mars/cluster/admin"
	"mars/cmd/internal/kube"
	"mars/internal/sys/build"
	"mars/internal/sys/logkey"
)

const (
	// Name is the name of the driver in Kubernetes.
	Name = "csi.mars"
	// TopologyKey is the label of a node that has its name in the MARS cluster.
	TopologyKey = Name + "/node"
	// PointInTimeKey is the annotation by which a claim asks for an earlier point in time of its source.
	PointInTimeKey = Name + "/at"
)

// Platform answers the questions for which CSI has no call. kube.Client implements it.
type Platform interface {
	Node(ctx context.Context, name string) (kube.Node, error)
	Nodes(ctx context.Context) ([]kube.Node, error)
	Claim(ctx context.Context, namespace, name string) (kube.Claim, error)
	WaitingPod(ctx context.Context, claim kube.Claim) (kube.Pod, error)
	GuardNode(ctx context.Context, ownPod, node, reason string) error
}

// Driver holds the clients and the locks that the CSI services of one process share.
type Driver struct {
	Host      string // the name of this node in the MARS cluster
	Pod       string // the name of the pod of the driver; "": it does not guard last copies
	Admin     *admin.Client
	Platform  Platform
	Workloads Workloads
	Log       *slog.Logger

	busy sync.Map // the volumes and snapshots that a call works on
}

// ServeController serves the controller service on a unix socket, and moves pods, until ctx ends.
func (d *Driver) ServeController(ctx context.Context, socket string) error {
	return d.serve(ctx, socket, &csi.Controller_ServiceDesc, &controller{Driver: d}, (&mover{Driver: d}).run)
}

// ServeNode serves the node service on a unix socket, and carries out the tasks of this node, until ctx ends.
func (d *Driver) ServeNode(ctx context.Context, socket string) error {
	loops := []func(context.Context){(&agent{Driver: d}).run, d.watchDrain, d.watchPrimaries, d.watchTargets}
	if d.Pod != "" {
		loops = append(loops, d.guardLastCopies)
	}
	return d.serve(ctx, socket, &csi.Node_ServiceDesc, &node{Driver: d}, loops...)
}

func (d *Driver) serve(ctx context.Context, socket string, desc *grpc.ServiceDesc, service any, loops ...func(context.Context)) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, loop := range loops {
		wg.Go(func() { loop(ctx) })
	}
	if info, err := os.Lstat(socket); err == nil && info.Mode()&fs.ModeSocket != 0 { // of a killed driver
		if err := os.Remove(socket); err != nil {
			return err
		}
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(d.intercept), grpc.WaitForHandlers(true))
	csi.RegisterIdentityServer(server, &identity{Driver: d})
	server.RegisterService(desc, service)
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(listener); ctx.Err() == nil {
		return err
	}
	return nil
}

// intercept converts and logs the error of each call.
func (d *Driver) intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo, call grpc.UnaryHandler) (any, error) {
	resp, err := call(ctx, req)
	if err != nil {
		err = statusOf(err).Err()
		d.Log.Warn("call failed", logkey.Action, path.Base(info.FullMethod), logkey.Err, err)
	}
	return resp, err
}

// lock refuses a second call for a volume or snapshot while the first one runs. Kubernetes repeats it later.
func (d *Driver) lock(id string) (unlock func(), err error) {
	if _, taken := d.busy.LoadOrStore(id, true); taken {
		return nil, status.Errorf(codes.Aborted, "another call for %s is running", id)
	}
	return func() { d.busy.Delete(id) }, nil
}

var adminCodes = map[admin.Code]codes.Code{
	admin.CodeNotFound:      codes.NotFound,
	admin.CodeExists:        codes.AlreadyExists,
	admin.CodeInUse:         codes.FailedPrecondition,
	admin.CodePrecondition:  codes.FailedPrecondition,
	admin.CodeWouldLoseData: codes.FailedPrecondition,
	admin.CodeTimeout:       codes.DeadlineExceeded,
	admin.CodeInvalid:       codes.InvalidArgument,
	admin.CodeNoSpace:       codes.ResourceExhausted,
}

// statusOf converts an error. Its text becomes an event in Kubernetes, so it includes the hint.
func statusOf(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	text := err.Error()
	if e, ok := errors.AsType[*admin.Error](err); ok && e.Hint != "" {
		text += "; " + e.Hint
	}
	if code, ok := adminCodes[admin.CodeOf(err)]; ok {
		return status.New(code, text)
	}
	if errors.Is(err, errStaleMount) {
		return status.New(codes.FailedPrecondition, text)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return status.New(codes.DeadlineExceeded, text)
	}
	if errors.Is(err, context.Canceled) {
		return status.New(codes.Canceled, text)
	}
	return status.New(codes.Internal, text)
}

func invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

func refused(format string, args ...any) error {
	return status.Errorf(codes.FailedPrecondition, format, args...)
}

func notFound(kind, id string) error {
	return status.Errorf(codes.NotFound, "%s %s does not exist", kind, id)
}

// required refuses an empty field of a request.
func required(field, value string) error {
	if value == "" {
		return invalid("the request lacks the %s", field)
	}
	return nil
}

// ignoreMissing returns nil if the error says that the resource, or the membership of this node, does not exist.
func ignoreMissing(err error) error {
	if admin.CodeOf(err) == admin.CodeNotFound {
		return nil
	}
	return err
}

// identity implements the CSI identity service.
type identity struct {
	csi.UnimplementedIdentityServer
	*Driver
}

func (*identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: Name, VendorVersion: build.Version()}, nil
}

func (*identity) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	service := func(t csi.PluginCapability_Service_Type) *csi.PluginCapability {
		return &csi.PluginCapability{Type: &csi.PluginCapability_Service_{Service: &csi.PluginCapability_Service{Type: t}}}
	}
	online := &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		service(csi.PluginCapability_Service_CONTROLLER_SERVICE),
		service(csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS),
		{Type: &csi.PluginCapability_VolumeExpansion_{VolumeExpansion: online}},
	}}, nil
}

func (i *identity) Probe(ctx context.Context, _ *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	st, err := i.Admin.NodeStatus(ctx)
	return &csi.ProbeResponse{Ready: wrapperspb.Bool(st.Joined && st.Running)}, err
}

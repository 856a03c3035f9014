package csi

import (
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"mars/cluster/admin"
	"mars/internal/format/value"
)

func parse(text string) (parameters, error) {
	given := make(map[string]string)
	for field := range strings.FieldsSeq(text) {
		key, v, _ := strings.Cut(field, "=")
		given[key] = v
	}
	return parseParameters(given)
}

func TestParameters(t *testing.T) {
	got, err := parse("copies=3 pool=fast spread=site syncMode=near retention=2d retentionSize=1Gi maxLoss=any csi.storage.k8s.io/fstype=xfs")
	want := parameters{
		Copies: 3, Pool: "fast", Spread: "site", SyncMode: value.SyncMode{Members: 1, Patience: 100 * time.Millisecond},
		Retention: admin.Retention{Keep: 48 * time.Hour, MaxSize: 1 << 30}, MaxLoss: "any",
	}
	if got != want || err != nil {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, bad := range []string{
		"copies=0", "copies=two", "replicas=2", "syncMode=C", "syncMode=sync copies=1", "syncMode=sync,2",
		"retention=long", "retentionSize=1G", "maxLoss=-1s", "maxLoss=10M", "access=all",
		"autoFailover=maybe", "autoFailover=on", "autoFailover=on syncMode=near maxLoss=1s", "autoFailover=on maxLoss=any",
		"autoFailover=on maxLoss=5s copies=1", "autoFailover=on syncMode=sync maxLoss=manual", "failoverAfter=5s", "minCopies=2",
		"failoverAfter=1s autoFailover=on maxLoss=5s", "minCopies=2 autoFailover=on maxLoss=5s", "minCopies=3 autoFailover=on syncMode=sync",
	} {
		key, _, _ := strings.Cut(bad, "=")
		if _, err := parse(bad); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestSizeIn(t *testing.T) {
	for _, c := range []struct {
		required, limit, least, want int64
		code                         codes.Code
	}{
		{want: defaultSize},
		{required: 4097, want: 8192},
		{limit: 9000, want: 8192},
		{required: 1, least: 1 << 20, want: 1 << 20},
		{required: 4097, limit: 5000, code: codes.OutOfRange},
		{limit: 100, code: codes.OutOfRange},
		{required: -1, code: codes.InvalidArgument},
		{required: 1<<63 - 1, code: codes.InvalidArgument},
	} {
		got, err := sizeIn(&csi.CapacityRange{RequiredBytes: c.required, LimitBytes: c.limit}, c.least)
		if got != c.want || status.Code(err) != c.code {
			t.Errorf("%+v: got %d, %v", c, got, err)
		}
	}
}

func TestCapabilities(t *testing.T) {
	for number, name := range csi.VolumeCapability_AccessMode_Mode_name {
		for _, fs := range []string{"", "xfs", "ntfs"} {
			err := checkCapabilities(map[string]string{keyAccess: "migratable"}, &csi.VolumeCapability{
				AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_Mode(number)},
				AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{FsType: fs}},
			})
			if ok := fs != "ntfs" && (name == "SINGLE_NODE_WRITER" || name == "SINGLE_NODE_READER_ONLY"); ok != (err == nil) {
				t.Errorf("%s with %q: %v", name, fs, err)
			}
		}
	}
}

// Only a raw block volume of a migratable class is ReadWriteMany.
func TestSharedCapability(t *testing.T) {
	for _, text := range []string{"", "local", "anywhere", "migratable", "all"} {
		err := checkCapabilities(map[string]string{keyAccess: text}, &csi.VolumeCapability{
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
			AccessType: &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}},
		})
		if (err == nil) != (text == "migratable") {
			t.Errorf("access %q: %v", text, err)
		}
	}
}

func TestLargestVolume(t *testing.T) {
	east, west := map[string]string{"site": "east"}, map[string]string{"site": "west"}
	pools := []admin.Pool{
		{Node: "a", Name: "big", Free: 90, Labels: east},
		{Node: "a", Name: "fast", Free: 80, Labels: east},
		{Node: "b", Name: "big", Free: 50, Labels: east},
		{Node: "c", Name: "fast", Free: 10, Labels: west},
		{Node: "d", Name: "big", Free: 99, Labels: west, Problem: "silent"},
	}
	for _, c := range []struct {
		parameters, host string
		want             int64
	}{
		{"copies=1", "", 90}, {"", "", 50}, {"", "a", 50}, {"", "c", 10}, {"", "d", 0}, {"copies=3", "a", 10}, {"copies=4", "", 0},
		{"pool=fast", "a", 10}, {"pool=fast", "b", 0}, {"spread=site", "b", 10}, {"spread=rack", "", 0},
		{"access=anywhere", "d", 50}, {"access=local", "d", 0},
	} {
		p, _ := parse(c.parameters)
		if got := largestVolume(pools, p, c.host); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestCopyWithLossFails(t *testing.T) {
	got := statusOf(copyError(task{Volume: "db"}, &admin.Error{Code: admin.CodeSalvaged}))
	if got.Code() != codes.FailedPrecondition || !strings.Contains(got.Message(), "db has lost sectors") {
		t.Errorf("the copy ends with %v", got)
	}
}

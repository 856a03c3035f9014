package admin_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"mars/cluster/admin"
)

// newNode returns the settings of a node with an empty tree in a temporary directory. On a real node the zero Config is
// enough.
func newNode() (config admin.Config, remove func()) {
	dir, err := os.MkdirTemp("", "mars")
	if err != nil {
		log.Fatal(err)
	}
	config = admin.Config{Root: filepath.Join(dir, "mars"), Node: "hosta", SecretFile: filepath.Join(dir, "secret")}
	if err := os.Mkdir(config.Root, 0o700); err != nil {
		log.Fatal(err)
	}
	return config, func() { os.RemoveAll(dir) }
}

// A new cluster with one resource. marsd does not run here, so the node is designated, but has no device yet.
func Example() {
	config, remove := newNode()
	defer remove()
	config.Observer = func(e admin.Event) {
		if e.Kind == admin.EventWarning {
			fmt.Printf("%s %s: %s\n", e.Operation, e.Resource, e.Text)
		}
	}
	ctx, c := context.Background(), admin.New(config)

	if _, err := c.CreateCluster(ctx, admin.ClusterOptions{Address: "192.0.2.1"}); err != nil {
		log.Fatal(err)
	}
	if _, err := c.CreateResource(ctx, "r0", admin.DiskOptions{FileSize: 16 << 20}); err != nil {
		log.Fatal(err)
	}
	st, err := c.Status(ctx, "r0", admin.Options{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(st.Resource, st.Size, st.Members, st.Primary)
	// Output:
	// create-resource r0: marsd does not run on hosta: the device appears when it is started
	// r0 16777216 [hosta] hosta
}

// A program decides by the code of an error, and shows its text and hint to people.
func ExampleError() {
	config, remove := newNode()
	defer remove()
	ctx, c := context.Background(), admin.New(config)
	if _, err := c.CreateCluster(ctx, admin.ClusterOptions{Address: "192.0.2.1"}); err != nil {
		log.Fatal(err)
	}

	_, err := c.Up(ctx, "r9", admin.Options{})
	if e := (*admin.Error)(nil); errors.As(err, &e) && e.Code == admin.CodeNotFound {
		fmt.Println(e.Resource)
		fmt.Println(e)
	}
	// Output:
	// r9
	// up r9 on hosta: no such resource
}

// A dry run returns the changes that the operation would make.
func ExampleOptions() {
	config, remove := newNode()
	defer remove()
	ctx, c := context.Background(), admin.New(config)

	result, err := c.CreateCluster(ctx, admin.ClusterOptions{DryRun: true, Address: "192.0.2.1"})
	files, _ := os.ReadDir(config.Root)
	fmt.Println(err, len(result.Changes) > 0, len(files))
	// Output: <nil> true 0
}

// After the old primary has been fenced, take over unless more than ten seconds of writes are known to be lost.
func ExampleClient_Failover() {
	limit := 10 * time.Second
	result, err := admin.New(admin.Config{}).Failover(context.Background(), []string{"data", "wal"}, admin.FailoverOptions{MaxLoss: &limit})
	for _, r := range result.Resources {
		fmt.Printf("%s: %d bytes lost, primary now: %v\n", r.Resource, r.LostBytes, r.Done)
	}
	if admin.CodeOf(err) == admin.CodeWouldLoseData {
		fmt.Println("an operator has to decide:", err)
	} else if err != nil {
		log.Fatal(err)
	}
}

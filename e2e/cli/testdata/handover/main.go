// This program creates resource r0 on hosta, joins it on hostb, and hands it over. Its arguments are the roots of both.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"mars/cluster/admin"
)

func check[T any](result T, err error) T {
	if err != nil {
		log.Fatalf("%s: %v", admin.CodeOf(err), err)
	}
	return result
}

func main() {
	ctx := context.Background()
	a := admin.New(admin.Config{Root: os.Args[1], Node: "hosta"})
	b := admin.New(admin.Config{Root: os.Args[2], Node: "hostb"})
	check(a.CreateResource(ctx, "r0", admin.DiskOptions{FileSize: 8 << 20}))
	check(b.JoinResource(ctx, "r0", admin.DiskOptions{FileSize: 8 << 20}))
	check(0, b.Wait(ctx, "r0", "is-consistent", admin.Options{}))
	check(b.Primary(ctx, "r0", admin.PrimaryOptions{}))
	st := check(b.Status(ctx, "r0", admin.Options{}))
	fmt.Println(st.Role, st.Device)
}

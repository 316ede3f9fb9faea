//go:build e2e

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// TestPushesOnAFullDisk has a CI job push more than the disk of a manager holds, and then delete images with skopeo.
func TestPushesOnAFullDisk(t *testing.T) {
	t.Parallel()
	installClients(t)
	c := harness.New(t)
	m := c.Add("m")
	if err := os.MkdirAll(m.DataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("tmpfs", m.DataDir, "tmpfs", 0, "size=1g"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(m.DataDir, unix.MNT_DETACH) })
	m.StartCluster()
	ci, viewer, at := newDeveloper(m, "ci", v1.RoleOperator), newDeveloper(m, "anna", v1.RoleViewer), "docker://"+m.APIAddress()+"/shop/web"
	random := rand.New(rand.NewPCG(1, 0))
	push := func(version int) {
		archive, _ := largeImage(t, random, 40<<20)
		ci.must("skopeo", "copy", "--dest-compress-level", "1", "docker-archive:"+archive, fmt.Sprint(at, ":", version))
	}
	tags := func() string { return strings.Join(strings.Fields(ci.must("skopeo", "list-tags", at)), "") }
	push(1)
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: shop/web:1}\n")
	m.AwaitTasks(1, "m")

	var disk unix.Statfs_t
	err := unix.Statfs(m.DataDir, &disk)
	if err == nil { // room for two more, and the eighth of a small disk that images leave to tasks
		size := (int64(disk.Blocks-disk.Bfree)*disk.Bsize + 100<<20) * 8 / 7
		err = unix.Mount("", m.DataDir, "", unix.MS_REMOUNT, fmt.Sprint("size=", size))
	}
	if err != nil {
		t.Fatal(err)
	}
	push(2)
	push(3)
	archive, _ := largeImage(t, random, 60<<20)
	ci.refused("Insufficient Storage", "skopeo", "copy", "--dest-compress-level", "1", "docker-archive:"+archive, at+":4")
	if got := tags(); !strings.Contains(got, `["1","2","3"]`) {
		t.Errorf("want all versions after a push that has no room: %s", got)
	}
	if err := unix.Mount("", m.DataDir, "", unix.MS_REMOUNT, "size=1g"); err != nil {
		t.Fatal(err)
	}
	push(7)
	push(8)

	viewer.refused("requires the role operator", "skopeo", "delete", at+":8")
	ci.refused("needed by Service/web", "skopeo", "delete", at+":1")
	digest := ci.send("HEAD", "/v2/shop/web/manifests/8", nil, 200).Get("Docker-Content-Digest")
	ci.must("skopeo", "delete", at+":8") // by digest
	ci.send("DELETE", "/v2/shop/web/manifests/7", nil, 202)
	for _, gone := range []string{"7", "8", digest} {
		ci.send("GET", "/v2/shop/web/manifests/"+gone, nil, 404)
		ci.send("DELETE", "/v2/shop/web/manifests/"+gone, nil, 404)
	}

	m.Apply("apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {keepImageVersions: 1}\n")
	m.Apply("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: next}\nspec: {image: shop/web:9, replicas: 0}\n")
	push(9)
	if got := tags(); !strings.Contains(got, `["1","9"]`) {
		t.Errorf("with keepImageVersions 1: %s", got)
	}
}

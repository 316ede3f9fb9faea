package imagepeers

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// TestWhoFetches an image that nobody has: for each architecture the node of the oldest task that is not over.
func TestWhoFetches(t *testing.T) {
	p, s := newPeers(t), memstore.New()
	create := func(o meta.Object) {
		if _, err := s.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.TaskNetwork = "10.0.0.0/16"
	create(cluster)
	for _, x := range []struct {
		node, subnet, arch string
		phase              v1.TaskPhase
	}{
		{"over", "10.0.1.0/24", "amd64", v1.TaskComplete},
		{"big", "10.0.2.0/24", "amd64", v1.TaskPreparing},
		{"big2", "10.0.3.0/24", "amd64", v1.TaskPreparing},
		{"small", "10.0.4.0/24", "arm64", v1.TaskPreparing},
		{"small2", "10.0.5.0/24", "arm64", v1.TaskPreparing},
	} {
		n, task := meta.New[v1.Node](x.node), meta.New[v1.Task]("web-"+x.node)
		n.Status.State, n.Status.Subnet, n.Status.Arch = v1.NodeReady, x.subnet, x.arch
		task.Spec.Node, task.Spec.ImageDigest, task.Status.Phase = x.node, digest, x.phase
		create(n)
		create(task)
	}
	for node, want := range map[string][]string{"big": nil, "big2": {"10.0.0.2:7073"}, "small": nil, "small2": {"10.0.0.4:7073"}} {
		found, err := Directory{Store: s, Peers: p}.Locate(t.Context(), node, digest)
		if err != nil || !slices.Equal(meshAddresses(found), want) {
			t.Errorf("%s is sent to %q, want %q; %v", node, meshAddresses(found), want, err)
		}
	}
}

// TestWhoHasVariants: workers have an image for their own platform only, managers for all.
func TestWhoHasVariants(t *testing.T) {
	p, s := newPeers(t), memstore.New()
	create := func(o meta.Object) {
		if _, err := s.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.TaskNetwork = "10.0.0.0/16"
	create(cluster)
	for i, name := range []string{"m1", "m2", "w3", "w4", "w5", "w6", "w7", "w8", "arm9", "arm10"} {
		n := meta.New[v1.Node](name)
		n.Status.State, n.Status.Subnet, n.Status.Arch, n.Status.Role = v1.NodeReady, fmt.Sprintf("10.0.%d.0/24", i+1), "amd64", v1.RoleWorker
		if strings.HasPrefix(name, "arm") {
			n.Status.Arch = "arm64"
		}
		if strings.HasPrefix(name, "m") {
			n.Status.Role = v1.RoleManager
		}
		if name != "arm10" {
			n.Status.Images = []string{digest}
		}
		create(n)
	}
	for node, want := range map[string][]string{"arm10": {"10.0.0.9:7073", "10.0.0.1:7073", "10.0.0.2:7073"}, "m2": {"10.0.0.1:7073"}} {
		found, err := Directory{Store: s, Peers: p}.Locate(t.Context(), node, digest)
		got := meshAddresses(found)[:len(want)]
		if slices.Sort(got[min(1, len(got)):]); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s is sent to %q, want %q first; %v", node, meshAddresses(found), want, err)
		}
	}
}

// TestSilence: a node that has lost its power in the middle of a layer does not say so.
func TestSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer here.Close()
		defer there.Close()
		go func() {
			time.Sleep(silence - time.Second)
			_, _ = there.Write([]byte("half"))
		}()
		c, got := newConn(here), make([]byte, 10)
		if n, err := c.Read(got); n != 4 || err != nil {
			t.Errorf("%d bytes, %v", n, err)
		}
		since := time.Now()
		if _, err := c.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(since) != silence {
			t.Errorf("%v after %s", err, time.Since(since))
		}
	})
}

// meshAddresses returns the routes of an answer that lead through the mesh.
func meshAddresses(found *rpc.LocateImageResponse) (all []string) {
	for _, p := range found.GetPeers() {
		if p.GetAddress() != "" {
			all = append(all, p.GetAddress())
		}
	}
	return all
}

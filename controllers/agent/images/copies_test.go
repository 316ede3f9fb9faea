package images

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// copies notes what it is told.
type copies struct{ c *controltest.Case }

// SetImageCopies implements host.ImageCopies.
func (k copies) SetImageCopies(want []host.ImageCopy) { k.c.Host = want }

func TestCopies(t *testing.T) {
	controltest.RunDir(t, "testdata/copies", func(_ *testing.T, c *controltest.Case) control.Controller {
		return Copies{Node: "m1", Host: copies{c}}
	})
}

func node(name string, role v1.Role, images ...string) *v1.Node {
	n := meta.New[v1.Node](name)
	n.Status.State, n.Status.Role, n.Status.Images = v1.NodeReady, role, images
	return n
}

func TestSecondNode(t *testing.T) {
	const image = "web:1@sha256:a"
	has, lacks := node("has", v1.RoleWorker, "sha256:a"), node("w", v1.RoleWorker)
	full, down := node("full", v1.RoleManager), node("down", v1.RoleManager)
	full.Status.DiskFull, down.Status.State = "/ is full", v1.NodeDown
	for name, c := range map[string]struct {
		nodes []*v1.Node
		want  string
	}{
		"one node":             {[]*v1.Node{has}, ""},
		"nobody":               {[]*v1.Node{lacks, node("m", v1.RoleManager)}, ""},
		"only workers":         {[]*v1.Node{has, lacks}, ""},
		"a manager":            {[]*v1.Node{has, lacks, node("m", v1.RoleManager)}, "m"},
		"two have it":          {[]*v1.Node{has, node("w2", v1.RoleWorker, "sha256:a"), node("m", v1.RoleManager)}, ""},
		"one of two is down":   {[]*v1.Node{has, func() *v1.Node { n := node("w2", v1.RoleWorker, "sha256:a"); n.Status.State = v1.NodeDown; return n }(), node("m", v1.RoleManager)}, "m"},
		"managers without use": {[]*v1.Node{has, full, down}, ""},
		"the rest":             {[]*v1.Node{has, full, down, node("m", v1.RoleManager)}, "m"},
	} {
		if got := SecondNode(c.nodes, image); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	chosen := map[string]int{}
	for i := range 300 {
		image := fmt.Sprintf("web:%d", i)
		nodes := []*v1.Node{node("a", v1.RoleManager), node("b", v1.RoleManager), node("c", v1.RoleManager), node("w", v1.RoleWorker, image)}
		chosen[SecondNode(nodes, image)]++
	}
	if len(chosen) != 3 || min(chosen["a"], chosen["b"], chosen["c"]) < 60 {
		t.Errorf("copies of 300 images are spread unevenly: %v", chosen)
	}
}

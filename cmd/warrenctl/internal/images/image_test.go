package images

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/host"
)

func TestMergeImages(t *testing.T) {
	image := func(name, digest string) host.Image { return host.Image{Name: name, Digest: digest, Size: 1} }
	pull := func(name string, done int64) host.Pull {
		return host.Pull{Name: name, Refs: []string{"r.example/app:1"}, Phase: host.PullFetching, Done: done, Total: 100}
	}
	const a, b = "sha256:a", "sha256:b"
	silent := errors.New("silent")
	for name, c := range map[string]struct {
		nodes []host.NodeImages
		want  []string // NAME DIGEST STATUS: NODES
	}{
		"nothing": {nil, nil},
		"one image under two names": {[]host.NodeImages{{Node: "m", Images: []host.Image{image("r.example/app:1", a)}}, {Node: "w", Images: []host.Image{image("r.example/app@"+a, a)}}},
			[]string{"r.example/app:1 sha256:a Complete: m, w"}},
		"a tag that moved": {[]host.NodeImages{{Node: "m", Images: []host.Image{image("r.example/app:1", a)}}, {Node: "w", Images: []host.Image{image("r.example/app:1", b)}}},
			[]string{"r.example/app:1 sha256:a Complete: m", "r.example/app:1 sha256:b Complete: w"}},
		"no tag anywhere": {[]host.NodeImages{{Node: "w", Images: []host.Image{image("r.example/app@"+a, a)}}}, []string{"r.example/app@sha256:a sha256:a Complete: w"}},
		"incomplete on one node": {[]host.NodeImages{{Node: "m", Images: []host.Image{{Name: "app:1", Digest: a, Status: "Damaged"}}}, {Node: "w", Images: []host.Image{image("app:1", a)}}},
			[]string{"app:1 sha256:a Complete: w, m damaged"}},
		"incomplete on all": {[]host.NodeImages{{Node: "m", Images: []host.Image{{Name: "app:1", Digest: a, Status: "Damaged"}}}}, []string{"app:1 sha256:a Damaged: m damaged"}},
		"one has it, others pull it": {[]host.NodeImages{{Node: "m", Images: []host.Image{image("r.example/app:1", a)}}, {Node: "w", Pulls: []host.Pull{pull("r.example/app@"+a, 42)}}},
			[]string{"r.example/app:1 sha256:a Complete: m, w 42%"}},
		"all pull it, one by its tag": {[]host.NodeImages{{Node: "a", Pulls: []host.Pull{pull("r.example/app@"+a, 0)}}, {Node: "m", Pulls: []host.Pull{pull("r.example/app:1", 30)}}},
			[]string{"r.example/app:1 sha256:a Pulling 30% 30B/100B: a 0%, m 30%"}},
		"two versions are pulled": {[]host.NodeImages{{Node: "a", Pulls: []host.Pull{pull("r.example/app@"+a, 1), pull("r.example/app@"+b, 2)}}},
			[]string{"r.example/app@sha256:a sha256:a Pulling 1% 1B/100B: a 1%", "r.example/app@sha256:b sha256:b Pulling 2% 2B/100B: a 2%"}},
		"a silent node": {[]host.NodeImages{{Node: "m", Images: []host.Image{image("r.example/app:1", a)}}, {Node: "w", Err: silent, Reported: []string{"old:1", "r.example/app:1", a, b}}},
			[]string{"old:1  Unreachable: w unreachable", "r.example/app:1 sha256:a Complete: m, w unreachable"}},
		"the same tag on a silent node, with other content": {[]host.NodeImages{{Node: "m", Images: []host.Image{image("app:1", a)}}, {Node: "w", Err: silent, Reported: []string{"app:1", b}}},
			[]string{"app:1 sha256:a Complete: m"}},
	} {
		var got []string
		for _, i := range host.MergeImages(c.nodes, nil) {
			status := imageRows(&ctl.Program{Now: func() time.Time { return ctltest.Noon }}, []host.ImageItem{i.ImageItem}, true)[0][5]
			got = append(got, fmt.Sprintf("%s %s %s: %s", i.Name, i.Digest, status, nodesCell(i.Nodes, true)))
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s:\n%s\nwant\n%s", name, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
		}
	}
}

// The size is that of the whole image, whatever it is called on the node that has it.
func TestSizeOfIncompleteImage(t *testing.T) {
	part := host.Image{Name: "r.example/app@sha256:a", Digest: "sha256:a", Size: 1, Status: "Incomplete (1 of 3)"}
	whole := host.Image{Name: "r.example/other:1", Digest: "sha256:a", Size: 9}
	for _, i := range host.MergeImages([]host.NodeImages{{Node: "a", Images: []host.Image{part}}, {Node: "m", Images: []host.Image{whole}}}, nil) {
		if i.Size != 9 || i.Status != "" {
			t.Errorf("%s: %d bytes, %q", i.Name, i.Size, i.Status)
		}
	}
}

// A table about 100 nodes names a few, those that are pulling with how far they are as long as there are few.
func TestNodesCell(t *testing.T) {
	var all []host.ImageOnNode
	for i := range 100 {
		n := host.ImageOnNode{Name: fmt.Sprintf("n%02d", i)}
		if i%10 == 0 {
			n.Pull = &host.Pull{Phase: host.PullFetching, Done: 1, Total: 2}
		}
		all = append(all, n)
	}
	if got := nodesCell(all, false); got != "n01, n02 and 88 more, 10 pulling" {
		t.Error(got)
	}
	if got := nodesCell(all[:11], false); got != "n01, n02 and 7 more, n00 50%, n10 50%" {
		t.Error(got)
	}
	if got := nodesCell(all, true); strings.Count(got, ",") != 99 || !slices.Contains(strings.Split(got, ", "), "n90 50%") {
		t.Error(got)
	}
}

func TestServicesOfImage(t *testing.T) {
	service := func(name, image, digest string) *v1.Service {
		s := meta.New[v1.Service](name)
		s.Spec.Image, s.Status.Image.Digest = image, digest
		return s
	}
	task := meta.New[v1.Task]("old-1-1")
	task.Spec.Service, task.Spec.Image, task.Spec.ImageDigest = "old", "app:1", "sha256:a"
	ended := meta.New[v1.Task]("ended-1-1")
	ended.Spec.Service, ended.Spec.Image, ended.Spec.ImageDigest, ended.Status.Phase = "ended", "app:1", "sha256:a", v1.TaskFailed
	sidecar := service("sidecar", "other:1", "")
	sidecar.Spec.Sidecars = []v1.Container{{Name: "x", Image: "app:1"}}
	all := []meta.Object{service("new", "app:1", "sha256:b"), service("unresolved", "app:1", ""), service("pinned", "app@sha256:a", ""), task, ended, sidecar}
	for digest, want := range map[string]string{"sha256:a": "old pinned sidecar unresolved", "sha256:b": "new sidecar unresolved", "sha256:c": "sidecar unresolved"} {
		nodes := []host.NodeImages{{Images: []host.Image{{Name: "docker.io/library/app:1", Digest: digest}}}}
		if got := strings.Join(host.MergeImages(nodes, all)[0].Services, " "); got != want {
			t.Errorf("%s: %s, want %s", digest, got, want)
		}
	}
}

// On a terminal each node that is getting an image has a line, which is overwritten, and what is final is printed above these lines.
func TestCopiesOnTerminal(t *testing.T) {
	now, screen := ctltest.Noon, &strings.Builder{}
	p := &ctl.Program{Out: screen, Err: screen, Interactive: true, Now: func() time.Time { now = now.Add(time.Second); return now }}
	c := &imageCopies{p: p, ctx: t.Context(), failed: map[string]bool{}, lines: printer.LiveLines{Program: p}}
	c.show("b", "app:1 Pulling 50%")
	c.show("a", "app:1 Pulling 10%")
	c.report("b", "app:1", nil)
	c.show("a", "app:1 Pulling 20%")
	c.report("a", "app:1", errors.New("the disk is full\nand more"))
	const back = "\x1b[1A\r\x1b[J"
	want := "b: app:1 Pulling 50%\n" + back + "a: app:1 Pulling 10%\nb: app:1 Pulling 50%\n\x1b[2A\r\x1b[Ja: app:1 Pulling 10%\n" + back +
		"image app:1 copied to node b\na: app:1 Pulling 20%\n" + back + "node a does not have image app:1: the disk is full\n"
	if screen.String() != want {
		t.Errorf("%q\nwant\n%q", screen, want)
	}
	if err := c.wait(); err == nil || !strings.Contains(err.Error(), "1 of 1 nodes did not get all images: a") {
		t.Error(err)
	}
}

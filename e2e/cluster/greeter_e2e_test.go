//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

const (
	greeterProgram  = "../../hack/examples/greeter/greeter.py"
	greeterManifest = "../../hack/examples/greeter/greeter.yaml"
	debianPython    = "/usr/bin/python3"
)

// packPython writes a layer with a program, the Python that runs this, and the files that the program's imports load.
const packPython = `
import http.client, json, socket, threading, os, re, subprocess, sys, tarfile
files = {sys.executable} | {getattr(m, "__file__", None) for m in list(sys.modules.values())} - {None}
for program in [sys.executable] + [f for f in files if f.endswith(".so")]:
    files |= set(re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", program], text=True)))
with tarfile.open(sys.argv[1], "w", dereference=True) as layer:
    for file in sorted(files):
        layer.add(file)
    layer.add(sys.argv[2], "greeter.py")
`

// greeterImage returns an archive with the example's image, made of this machine's Python.
func greeterImage(t *testing.T) string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	layerFile, archive := filepath.Join(t.TempDir(), "layer.tar"), filepath.Join(t.TempDir(), "image.tar")
	harness.Local(t, debianPython, "-IS", "-c", packPython, layerFile, greeterProgram).Must()
	layer, err := tarball.LayerFromFile(layerFile)
	check(err)
	image, err := mutate.AppendLayers(artifacts.HelloImage(t), layer)
	check(err)
	image, err = mutate.Config(image, ggcr.Config{Entrypoint: []string{debianPython, "-ISu", "/greeter.py"}, User: "65532"})
	check(err)
	check(tarball.WriteToFile(archive, name.MustParseReference("example.com/greeter:1"), image))
	return archive
}

// greet applies a Greeting over HTTP, and waits until the controller reports that its text is served.
func greet(c *harness.Cluster, at *harness.Node, text string) {
	c.T.Helper()
	const format = `{"apiVersion":"custom.warren.io/v1","kind":"Greeting","metadata":{"name":"door"},` +
		`"spec":{"image":"warren.io/hello:1","text":%q}}`
	c.Await("the Greeting is applied", func() bool {
		answer, err := at.HTTP().Post("http://warren/v1/apply", "application/json", strings.NewReader(fmt.Sprintf(format, text)))
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	})
	c.Await("the Greeting is ready with the text "+text, func() bool {
		return slices.ContainsFunc(harness.Items[v1.CustomResource](at, "greetings"), func(g v1.CustomResource) bool {
			isCurrent := g.Spec.Map()["text"] == text && g.Status.ObservedGeneration == g.Metadata.Generation
			return isCurrent && g.Status.Conditions.Find("Ready").Status == meta.True
		})
	})
	if service := at.Get("/v1/services/door").Body; !strings.Contains(service, text) || !strings.Contains(service, "Greeting.door") {
		c.T.Fatalf("the Service lacks the text or its owner: %s", service)
	}
}

// TestControllerInPython runs hack/examples/greeter as a task on a worker, through the loss of the leader.
func TestControllerInPython(t *testing.T) {
	t.Parallel()
	program, err := os.ReadFile(greeterProgram)
	if lines := strings.Count(string(program), "\n"); err != nil || lines >= 100 {
		t.Fatalf("the example has %d lines: %v", lines, err)
	}
	image, c := greeterImage(t), harness.New(t)
	managers, worker := []*harness.Node{c.Add("m1"), c.Add("m2"), c.Add("m3")}, c.Add("a")
	at := managers[0]
	at.StartCluster()
	managers[1].JoinAs("manager", at)
	managers[2].JoinAs("manager", at)
	worker.Join(at)
	at.AwaitQuorum(managers...)
	at.AwaitNodes(v1.NodeReady, "m2", "m3", "a")
	for _, m := range managers {
		at.Ctl("node", "cordon", m.Name)
	}
	worker.ImportImage(at)
	at.Ctl("image", "import", image, "--node", worker.Name)
	at.Ctl("cluster", "set", "api-write=greeter:Greeting,Service")
	at.Ctl("apply", "-f", greeterManifest)
	logs := func() string {
		r := at.Try("logs", "service/greeter")
		return r.Text()
	}
	defer func() { t.Logf("the controller's log:\n%s", logs()) }()
	greet(c, at, "Welcome")
	c.Await("the audit log names the service", func() bool {
		return strings.Contains(at.Ctl("audit", "--for", "service/door"), "service/greeter")
	})

	leader := at.AwaitQuorum(managers...)
	follower := without(managers, leader)[0]
	for node, want := range map[*harness.Node]int{follower: http.StatusCreated, worker: http.StatusForbidden} {
		config := fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"data":{"a":"b"}}}`, node.Name)
		for _, query := range []string{"?dryRun=All", ""} {
			answer, err := node.HTTP().Post("http://warren/v1/configs"+query, "application/json", strings.NewReader(config))
			if err != nil || answer.Body.Close() != nil || answer.StatusCode != want {
				t.Errorf("POST%s on %s: %v %v, want %d", query, node.Name, answer, err, want)
			}
		}
	}

	t.Log("the leader is lost")
	before := harness.TasksOf(harness.Items[v1.Task](at, "tasks"), "greeter")
	leader.KillWarren()
	at = follower
	greet(c, at, "Willkommen")
	c.CheckUntouched("after the election", before, harness.TasksOf(harness.Items[v1.Task](at, "tasks"), "greeter"))

	t.Log("the grant for the kind is revoked, and given again")
	at.Ctl("cluster", "unset", "api-write=greeter:Greeting")
	c.Await("the controller is told", func() bool { return strings.Contains(logs(), "may not read the kind Greeting") })
	at.Ctl("cluster", "set", "api-write=greeter:Greeting,Service")
	greet(c, at, "Bienvenue")

	at.Ctl("delete", "greeting/door")
	c.Await("the Service has gone with its owner", func() bool {
		code := at.Get("/v1/services/door").Code
		return code == http.StatusNotFound
	})
}

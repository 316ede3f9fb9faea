//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

const numberedTill = `
name: shop
services:
  till:
    image: warren.io/hello:1
    environment: {TILL: "no-{{.Node.Labels.till}}"}
    deploy: {mode: global}
`

func TestNodeLabelsInVariables(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	applyProject(w, filepath.Join(t.TempDir(), "compose.yaml"), numberedTill, "--wait=false")
	awaitWhy(w, "service/shop-till", "the label till")
	w.Ctl("label", "node/n1", "till=7")
	till := w.AwaitTask("shop-till", "runs", ready)
	contains(t, "variables", strings.Join(visit(w, till).Env, " "), "TILL=no-7")

	w.Ctl("label", "node/n1", "till-")
	checkAlive(w, till)
	w.Visit("http://" + till.Status.Address + ":8080/crash")
	w.AwaitTask("shop-till", "waits", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonNodeLabel })
	awaitWhy(w, "service/shop-till", "the label till")
	w.Ctl("label", "node/n1", "till=8")
	contains(t, "variables", strings.Join(visit(w, w.AwaitTask("shop-till", "runs", ready)).Env, " "), "TILL=no-8")
}

func TestGlobalServiceStopsAndStarts(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("agent", image+"mode: Global"), "--wait")
	w.Ctl("scale", "service/agent=0")
	w.Await("no tasks", func() bool { return len(w.Tasks("agent")) == 0 })
	awaitWhy(w, "service/agent", "it is stopped")
	w.Ctl("scale", "service/agent=1")
	visit(w, w.AwaitTask("agent", "runs", ready))
}

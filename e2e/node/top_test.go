//go:build e2e

package node

import (
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/load"
)

// row returns a row of a table by column.
func row(t *testing.T, text, name string) map[string]string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(text), "\n")
	head := strings.Fields(lines[0])
	for _, line := range lines[1:] {
		if cells := strings.Fields(line); cells[0] == name && len(cells) == len(head) {
			out := map[string]string{}
			for i, c := range cells {
				out[head[i]] = c
			}
			return out
		}
	}
	t.Fatalf("no row %s in\n%s", name, text)
	return nil
}

// mebibytes parses an amount of memory printed by top.
func mebibytes(text string) float64 {
	for suffix, factor := range map[string]float64{"Ki": 1. / 1024, "Mi": 1, "Gi": 1024} {
		if number, ok := strings.CutSuffix(strings.TrimSuffix(text, "/s"), suffix); ok {
			n, _ := strconv.ParseFloat(number, 64)
			return n * factor
		}
	}
	return 0
}

func TestTop(t *testing.T) {
	w := startNode(t)
	w.Apply(service("busy", image+"args: [-lines, \"-1\"]\nresources: {limits: {cpu: 300m, memory: 64Mi}}")+
		service("fat", image+"args: [-eat, 48Mi]\nresources: {limits: {memory: 100Mi}}")+service("web", image), "--wait")
	web := w.AwaitTask("web", "runs", ready)
	traffic := load.Start(load.Config{URL: "http://" + web.Status.Address + ":8080/", Dial: w.Dial, Every: 10 * time.Millisecond})
	out := w.Ctl("top", "tasks", "--interval", "3s")
	traffic.Stop()
	t.Logf("\n%s", out)
	lines := strings.Split(out, "\n")
	if !strings.HasPrefix(lines[1], "busy-1-1 ") {
		t.Errorf("the busiest is not first:\n%s", out)
	}
	cpu, err := meta.ParseCPU(row(t, out, "busy-1-1")["CPU"])
	if err != nil || cpu < 150 || cpu > 400 {
		t.Errorf("busy uses %v %v, with a limit of 300m", cpu, err)
	}
	fat := row(t, out, "fat-1-1")
	if m := mebibytes(fat["MEMORY"]); m < 47 || m > 75 || fat["LIMIT"] != "100Mi" {
		t.Errorf("fat uses %v", fat)
	}
	if r := row(t, out, "web-1-1"); r["RECEIVED"] == "0B/s" || r["SENT"] == "0B/s" {
		t.Errorf("web has traffic: %v", r)
	}
	if out := w.Ctl("top", "tasks", "--sort-by", "memory", "--interval", "10ms"); !strings.HasPrefix(strings.Split(out, "\n")[1], "fat-1-1 ") {
		t.Errorf("the biggest is not first:\n%s", out)
	}
	nodes := w.Ctl("top", "nodes")
	t.Logf("\n%s", nodes)
	n1 := row(t, nodes, "n1")
	if mebibytes(n1["MEMORY"]) < 50 || n1["MEMORY%"] == "0%" || mebibytes(n1["DISK"]) < 50 || n1["CPU"] == "0" {
		t.Errorf("the node: %v", n1)
	}

	w.Await("top only reads", func() bool { // while nothing else is written
		before := w.Revision()
		watchTop(w)
		return w.Revision() == before
	})
}

// watchTop checks that top -w does not end by itself.
func watchTop(w *harness.Node) {
	w.T.Helper()
	s := w.Begin("top", "tasks", "-w", "--interval", "100ms")
	for range 5 {
		s.AwaitLine("^NAME ")
	}
	s.Stop(syscall.SIGINT).Want(130, "")
}

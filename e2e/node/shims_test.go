//go:build e2e

package node

import (
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestDeathOfShimIsReported(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	services, pid := []string{"shop", "till"}, 0
	for _, name := range services {
		w.Apply(service(name, image), "--wait")
		pid = w.AwaitTask(name, "runs", ready).Status.PID
	}
	if err := syscall.Kill(parentOf(t, pid), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	for _, name := range services {
		w.AwaitTask(name, "runs again", func(t v1.Task) bool { return ready(t) && t.Status.Restarts == 1 })
		for _, args := range [][]string{{"get", "events"}, {"describe", "service/" + name}, {"why", "service/" + name}} {
			contains(t, args[0], w.Ctl(args...), "ShimLost", name+"-1-1", "its shim died")
		}
	}
}

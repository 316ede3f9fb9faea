//go:build e2e

package node

import (
	"testing"
)

// TestRolesOfTasks watches real rollouts: the roles follow from what the reconciler writes.
func TestRolesOfTasks(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const blue = image + "ports: [{port: 8080}]\nupdate: {strategy: BlueGreen, minHealthyTime: 1s, standby: 1s}\n"
	const canary = image + "replicas: 2\nupdate: {strategy: Canary, minHealthyTime: 1s, steps: [{percent: 50}]}\n"
	w.Apply(service("blue", blue)+service("bird", canary), "--wait")
	tasks := w.Begin("get", "tasks", "-w", "-o", "wide")
	tasks.AwaitLine(`^blue-1-1 +Running .* 1 +-$`)
	w.Apply(service("blue", blue+"env: {V: 2}"))
	tasks.AwaitLine(`^blue-1-2 +Running .* 2 +Preview$`)
	tasks.AwaitLine(`^blue-1-1 +Standby .* 1 +Standby$`)
	tasks.AwaitLine(`^blue-1-1 +Deleted `)
	w.Apply(service("bird", canary+"env: {V: 2}"))
	tasks.AwaitLine(`^bird-[12]-3 +Running .* 2 +Canary$`)
	w.Ctl("rollout", "promote", "service/bird")
	tasks.AwaitLine(`^bird-[12]-3 +Running .* 2 +-$`)
}

package kubernetes_test

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/store/memstore"
)

func priorityClass(name, rest string) string {
	return "---\n{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: " + name + "}, " + rest + "}\n"
}

const jobWithClass = "---\n{apiVersion: batch/v1, kind: Job, metadata: {name: report}, spec: {template: {spec: " +
	"{priorityClassName: high, restartPolicy: Never, containers: [{name: c, image: 'hello:1'}]}}}}\n"

func TestPriority(t *testing.T) {
	high, usual := priorityClass("high", "value: 1000, description: tills"), priorityClass("usual", "value: 5, globalDefault: true")
	check(t, []conversion{
		{web("priority: -7,", ""), "kept", "priority:-7"},
		{web("priorityClassName: high,", "") + high + usual, "kept", "priority:1000"},
		{web("priorityClassName: high, priority: 0,", "") + high, "kept", "priority:1000"},
		{web("priorityClassName: exported, priority: 9, preemptionPolicy: PreemptLowerPriority,", ""), "kept", "priority:9"},
		{web("", "") + high + usual, "kept", "priority:5"},
		{web("priorityClassName: system-node-critical,", ""), "kept", "priority:1000000000"},
		{web("priority: 2000001000,", ""), "kept", "priority:1000000000"},
		{jobWithClass + high, "kept", "priority:1000"},
		{web("priorityClassName: high,", ""), "warned", "no PriorityClass high"},
		{web("priority: much,", ""), "warned", "not a whole number"},
		{web("", "") + priorityClass("batch", "value: 1, preemptionPolicy: Never"), "warned", "preemptionPolicy"},
		{high, "warned", "together with the workloads"},
	})
}

func TestPriorityBesideEarlierRelease(t *testing.T) {
	for role, want := range map[v1.Role]int{v1.RoleManager: 0, v1.RoleWorker: 1000} {
		n := meta.New[v1.Node]("old")
		n.Status.Role, n.Status.Version = role, "0.2.2"
		objects, _, err := convert(web("priorityClassName: high,", "") + jobWithClass + priorityClass("high", "value: 1000"))
		if err != nil {
			t.Fatal(err)
		}
		objects, notes, err := kubernetes.KeepNames(t.Context(), memstore.New(n), objects)
		if err != nil || len(objects) != 2 || !strings.Contains(strings.Join(notes, "\n"), "upgrade of node old") {
			t.Fatalf("beside a %s: %d objects, notes %q, error %v", role, len(objects), notes, err)
		}
		for _, o := range objects {
			if s, ok := o.(*v1.Service); ok && s.Spec.Priority != want {
				t.Errorf("beside a %s the service has priority %d, want %d", role, s.Spec.Priority, want)
			}
			if j, ok := o.(*v1.Job); ok && j.Spec.Priority != 0 {
				t.Errorf("beside a %s the job has priority %d, want none", role, j.Spec.Priority)
			}
		}
	}
}

package kubernetes_test

import (
	"testing"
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

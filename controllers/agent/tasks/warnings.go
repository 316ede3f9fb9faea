package tasks

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// warningOf returns status.warning of a task: that of its main container, or else that of another one.
func warningOf(t *v1.Task, main *host.State, seen []host.State) v1.TaskWarning {
	var warning v1.TaskWarning
	if main != nil {
		warning = main.Warning
	}
	if warning.Reason == "" && len(t.Spec.InitContainers)+len(t.Spec.Sidecars) > 0 {
		warning = firstWarning(containerStates(t, seen))
	}
	return warning
}

func firstWarning(containers []host.State) v1.TaskWarning {
	for _, s := range containers {
		if s.Warning.Reason != "" {
			name := strings.TrimPrefix(s.Name, s.Within+"_")
			return v1.TaskWarning{Reason: s.Warning.Reason, Message: "container " + name + ": " + s.Warning.Message}
		}
	}
	return v1.TaskWarning{}
}

package tasks

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// warningOf returns status.warning of a task: that of its main container, or else that of another one.
func (c *Controller) warningOf(tx *control.Tx, t *v1.Task, main *host.State, seen []host.State) v1.TaskWarning {
	var warning v1.TaskWarning
	if main != nil {
		warning = main.Warning
	}
	if warning.Reason == "" && len(t.Spec.InitContainers)+len(t.Spec.Sidecars) > 0 {
		warning = firstWarning(containerStates(t, seen))
	}
	if warning.Reason == "" || v1.ManagerLacking(control.List[v1.Node](tx), v1.FeatureTaskWarnings, c.Node) != nil {
		return v1.TaskWarning{}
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

// featuresChanged triggers a run when the managers may have learned something that tasks depend on, or forgotten it.
func featuresChanged(old, new *v1.Node) []string {
	for _, f := range []v1.Feature{v1.FeatureTaskWarnings, v1.FeatureFences, v1.FeatureImageVolumes} {
		lacks := func(n *v1.Node) bool { return n != nil && v1.ManagerLacking([]*v1.Node{n}, f) != nil }
		if lacks(old) != lacks(new) {
			return control.One(old, new)
		}
	}
	return nil
}

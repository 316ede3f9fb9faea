package resource

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/policy/health"
)

// TaskState returns the state of a task with its reason.
func TaskState(t *v1.Task) string {
	word, problem := v1.TaskSummary(t), v1.TaskProblem(t)
	if problem == "" || problem == word {
		return word
	}
	return ctl.Sanitize(word + ": " + problem)
}

// IsExplained reports whether the verb why knows a kind.
func IsExplained(kind string) bool {
	return slices.ContainsFunc(health.Kinds(), func(k *meta.Kind) bool { return k.Name == kind })
}

// WhyHint returns the command that explains the state of an object.
func WhyHint(key meta.Key) string {
	if IsExplained(key.Kind) {
		return "warrenctl why " + ctl.RefName(key.Kind, key.Name)
	}
	return "warrenctl describe " + ctl.RefName(key.Kind, key.Name)
}

// NodeSummary returns the state of one node, which may be deleted or not chosen yet.
func NodeSummary(name string, related []meta.Object) string {
	for _, word := range NodeSummaries(related) {
		if name != "" && strings.HasPrefix(word, name+": ") {
			return word
		}
	}
	if name == "" {
		return "none yet"
	}
	return name + ": deleted"
}

// NodeSummaries returns the state of each node, with the reason if it is not Ready.
func NodeSummaries(related []meta.Object) []string {
	var out []string
	for _, n := range Sorted[*v1.Node](v1.NodeKind, related) {
		word := n.Metadata.Name + ": " + ctl.OrDash(string(n.Status.State))
		if c := n.Status.Conditions.Find(v1.ConditionReady); c.Message != "" && n.Status.State != v1.NodeReady {
			word += ", " + c.Message
		}
		out = append(out, word)
	}
	return out
}

// UnmountedWarning names the volumes of their images at which tasks have no mount, or returns "".
func UnmountedWarning(tasks ...*v1.Task) string {
	text := rollouts.Unmounted(tasks)
	return ctl.When(text != "", ctl.Sanitize(text))
}

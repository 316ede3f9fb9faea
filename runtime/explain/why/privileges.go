package why

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

var (
	// sudoRefusal is what sudo says once it has checked the cause.
	sudoRefusal = meta.Pattern(`\bsudo(-rs)?: The "no new privileges" flag is set`)
	// setuidFailure is what older versions and similar programs say. A faulty image has the same effect.
	setuidFailure = meta.Pattern(`\b(sudo: effective uid is not 0|su: must be suid to work properly|` +
		`su: cannot set groups: Operation not permitted|doas: not installed setuid|pkexec must be setuid root)`)
)

// AddPrivilegeHint adds the cause and the remedy if a container's output shows that a program could not gain privileges.
// container is "" for the main one. The output is not quoted, since not everybody who asks may read logs.
func (a *Answer) AddPrivilegeHint(t *v1.TaskTemplate, container string, output []string) {
	var cause string
	switch {
	case mayEscalate(t, container):
		return
	case slices.ContainsFunc(output, sudoRefusal().MatchString):
		cause = "its output shows that sudo has failed, because tasks run with no-new-privileges"
	case slices.ContainsFunc(output, setuidFailure().MatchString):
		cause = "its output shows that a program like sudo or su has failed, perhaps because of no-new-privileges"
	default:
		return
	}
	remedy := `set allowPrivilegeEscalation: true, or in a Compose file security_opt: ["no-new-privileges:false"]`
	if container != "" {
		remedy = "only the main container can be exempt, so run " + container + " with user: root"
	}
	if hint := cause + "; " + remedy; !slices.Contains(a.More, hint) {
		a.More = append(a.More, hint)
		a.Try = append(a.Try,
			"warrenctl explain service.spec.allowPrivilegeEscalation   # tasks gain no privileges unless it is true")
	}
}

func mayEscalate(t *v1.TaskTemplate, container string) bool {
	return container == "" && (t.AllowPrivilegeEscalation || t.Privileged)
}

// addPrivilegeHint examines one of the tasks, also a healthy one: a script often goes on after sudo has failed.
func (s *explainer) addPrivilegeHint(tasks ...*v1.Task) {
	for _, t := range slices.Concat(s.notReady(tasks), tasks) {
		container := health.OtherContainer(t)
		hasRun := t.Status.Ready || t.Status.PID != 0 || health.HasExited(t) || container != ""
		if !hasRun || s.IsLost(t) {
			continue
		}
		log := s.logOf(v1.ContainerName(t.Metadata.Name, container))
		// The message has the output of a health check.
		s.AddPrivilegeHint(&t.Spec.TaskTemplate, container, append([]string{t.Status.Message}, log...))
		return
	}
}

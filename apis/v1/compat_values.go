package v1

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
)

// The highest stopGracePeriod, and the most retries of a check, that nodes of all releases accept.
const (
	MaxStopGrace = meta.Duration(time.Hour)
	MaxRetries   = 100
)

// plainEnvName matches the names of variables that all releases accept.
var plainEnvName = meta.Pattern(`^[A-Za-z_][A-Za-z0-9_.-]*$`)

// valuesUnknownTo names the values in an object's task template that a release considers invalid.
func valuesUnknownTo(o meta.Object, release string) (unknown []string) {
	t := TemplateOf(o)
	switch o := o.(type) {
	case *User:
		return rightsUnknownTo(o.Spec.Role, o.Spec.Project, release)
	case *Token:
		return rightsUnknownTo(o.Spec.Role, o.Spec.Project, release)
	case *GitSource:
		if o.Spec.IsLimited() && !meta.Supports(release, "Since 0.2.6.") {
			return []string{"git sources that are limited to a project"}
		}
	case *CustomResourceDefinition:
		if !meta.Supports(release, "Since 0.2.5.") && hasDefaults(o.Spec.Schema.Map()) {
			return []string{"default in a schema"}
		}
	case *Ingress:
		if o.Spec.HasHTTPSBackends() && !meta.Supports(release, "Since 0.2.5.") {
			return []string{"the protocol HTTPS"}
		}
	case *Service:
		if slices.ContainsFunc(o.Spec.NodePorts, NodePort.IsIPv6Only) && !meta.Supports(release, "Since 0.2.6.") {
			unknown = append(unknown, "the hostIP "+AnyIPv6)
		}
	case *Task:
		t = &o.Spec.TaskTemplate
	case *Revision:
		t = &o.Spec.Template
	}
	if t != nil && t.HasPrivateChecks() && !meta.Supports(release, "Since 0.2.7.") {
		unknown = append(unknown, "a private value in a check")
	}
	if t == nil || meta.Supports(release, "Since 0.2.4.") {
		return unknown
	}
	if s, ok := o.(*Service); ok && s.Spec.Mode == Global && s.Spec.Replicas != nil {
		unknown = append(unknown, "replicas in a global service")
	}
	if t.shortestHostname() != t.Hostname {
		unknown = append(unknown, "the hostname "+t.Hostname)
	}
	for m := range t.AllMounts() {
		if m.showsNodeFile() {
			unknown = append(unknown, "a mount at "+m.Target())
		}
	}
	if meta.Supports(release, "Since 0.2.2.") {
		return unknown
	}
	unknown = append(unknown, unusualEnvNames(t.Env, t.EnvFrom)...)
	for c := range t.containers() {
		unknown = append(unknown, unusualEnvNames(c.Env, c.EnvFrom)...)
	}
	usualHostname := len(t.Hostname) <= 63 && domainForm().MatchString(t.Hostname)
	if hostnameForm().MatchString(t.Hostname) && !usualHostname {
		unknown = append(unknown, "the hostname "+t.Hostname)
	}
	if slices.Contains(stopSignals, t.StopSignal) && !slices.Contains(Signals, t.StopSignal) {
		unknown = append(unknown, "the stopSignal "+t.StopSignal)
	}
	if g := t.StopGracePeriod; g != nil && *g > MaxStopGrace {
		unknown = append(unknown, "a stopGracePeriod above "+MaxStopGrace.String())
	}
	manyRetries := func(r *Readiness) bool { return r != nil && r.Retries > MaxRetries }
	if slices.ContainsFunc([]*Readiness{t.Startup, t.Readiness, t.Liveness}, manyRetries) {
		unknown = append(unknown, fmt.Sprintf("more than %d retries of a check", MaxRetries))
	}
	return unknown
}

func unusualEnvNames(env Env, sources []EnvSource) (unusual []string) {
	check := func(name string) {
		if !plainEnvName().MatchString(name) && envName().MatchString(name) {
			unusual = append(unusual, fmt.Sprintf("the variable name %q", name))
		}
	}
	for _, v := range env {
		check(v.Name)
	}
	for _, s := range sources {
		check(s.Name + s.Prefix)
	}
	return unusual
}

// topicsUnknownTo names the topics for which a manager of a release would refuse the spec.
func (s *NotificationSpec) topicsUnknownTo(release string) (unknown []string) {
	if slices.Contains(s.Topics, TopicCustom) && !meta.Supports(release, "Since 0.2.4.") {
		unknown = append(unknown, "the topic "+string(TopicCustom))
	}
	if meta.Supports(release, "Topics. Since 0.2.2.") {
		return unknown
	}
	for _, t := range []Topic{TopicService, TopicIngress, TopicVolume, TopicUpgrade, TopicLogs} {
		if slices.Contains(s.Topics, t) {
			unknown = append(unknown, "the topic "+string(t))
		}
	}
	return unknown
}

func rightsUnknownTo(r Role, projects, release string) []string {
	r = r.LimitedTo(projects)
	if r == RoleTechnician && !meta.Supports(release, "Since 0.2.3.") {
		return []string{"the role technician"}
	}
	if r == RoleMetrics && !meta.Supports(release, "Since 0.2.7.") {
		return []string{"the role metrics"}
	}
	if r.IsLimited() && !meta.Supports(release, "Since 0.2.6.") {
		return []string{"viewers and operators who are limited to projects"}
	}
	if len(SplitProjects(projects)) > 1 && !meta.Supports(release, "Since 0.2.6.") {
		return []string{"several projects"}
	}
	return nil
}

// hasDefaults reports whether a JSON Schema uses the keyword default. A property of that name does not count.
func hasDefaults(value any) bool {
	schema, ok := value.(map[string]any)
	if !ok {
		return false
	}
	properties, _ := schema["properties"].(map[string]any)
	for _, property := range properties {
		if hasDefaults(property) {
			return true
		}
	}
	_, found := schema["default"]
	return found || hasDefaults(schema["items"]) || hasDefaults(schema["additionalProperties"])
}

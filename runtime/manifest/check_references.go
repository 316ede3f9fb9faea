package manifest

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
)

// CheckDeletion returns the findings about deleting objects that come from no file.
func CheckDeletion(keys []meta.Key, before State) []Finding {
	var plan Plan
	for _, key := range keys {
		plan.Steps = append(plan.Steps, Step{Key: key, Action: Deleted})
	}
	c := newChecker(plan, before)
	c.references()
	c.removedRequirements(Options{})
	return c.findings
}

// references finds the objects that a service does not fit after the plan, whichever of the two it changes.
func (c *checker) references() {
	referrers := c.planned()
	if slices.ContainsFunc(c.steps, concernsReferrers) {
		referrers = append(referrers, c.unplanned(v1.IngressKind, v1.FloatingAddressKind, v1.ServiceKind, v1.JobKind, v1.CronJobKind)...)
	}
	for _, o := range referrers {
		switch o := o.(type) {
		case *v1.Ingress:
			for _, rule := range o.Spec.Rules {
				for _, target := range rule.Targets() {
					c.route(o.Key(), target)
				}
			}
		case *v1.FloatingAddress:
			if c.serviceStep(o.Spec.Service).Action == Deleted {
				c.addAbout(ReferenceBroken, o.Key(), "it follows service %s, which is deleted", o.Spec.Service)
			}
		default:
			c.dependencies(o)
		}
	}
}

// concernsReferrers reports whether a step changes what other objects rely on in a service.
func concernsReferrers(s Step) bool {
	from, existed := s.From.(*v1.Service)
	to, stays := s.To.(*v1.Service)
	if !existed || !stays {
		return s.Key.Kind == v1.ServiceKind.Name
	}
	samePorts := slices.Equal(from.Spec.Ports, to.Spec.Ports) && slices.Equal(from.Spec.NodePorts, to.Spec.NodePorts)
	return !samePorts || v1.HasAllPorts(from) != v1.HasAllPorts(to) || from.Spec.Restart.Policy != to.Spec.Restart.Policy
}

// serviceStep returns the step about a service, or the zero value.
func (c *checker) serviceStep(name string) Step {
	return c.byKey[meta.Key{Kind: v1.ServiceKind.Name, Name: name}]
}

func (c *checker) dependencies(o meta.Object) {
	template := v1.LiveTemplateOf(o)
	if template == nil {
		return
	}
	if owner := template.NamespaceOwner(); c.serviceStep(owner).Action == Deleted {
		c.addAbout(ReferenceBroken, o.Key(), "it cannot run without the namespaces of service %s, which is deleted", owner)
	}
	for _, on := range v1.OnServices(v1.DependenciesOf(o)) {
		step := c.serviceStep(on.Service)
		svc, stays := step.To.(*v1.Service)
		neverCompletes := stays && cmp.Or(svc.Spec.Restart.Policy, v1.RestartAlways) == v1.RestartAlways
		if step.Action == Deleted && !on.Optional {
			c.addAbout(ReferenceBroken, o.Key(), "no new task starts without service %s, which is deleted", on.Service)
		} else if neverCompletes && on.Condition == v1.DependsCompleted {
			c.addAbout(ReferenceBroken, o.Key(), "new tasks wait for service %s to complete, but its restart.policy is Always", on.Service)
		}
	}
}

func (c *checker) route(ingress meta.Key, r v1.IngressRule) {
	step := c.serviceStep(r.Service)
	if step.Action == Deleted {
		c.addAbout(ReferenceBroken, ingress, "%s answers 503: service %s is deleted", r.Route(), r.Service)
		return
	}
	if !c.plans(ingress) && !concernsReferrers(step) {
		return
	}
	svc, exists := c.after(v1.ServiceKind, r.Service).(*v1.Service)
	if !exists {
		c.missingService(ingress, r)
		return
	}
	ports := portsOf(svc)
	_, unclear := r.TargetPort(ports)
	if unclear == nil {
		return
	}
	ports.DefaultPort = c.keptPort(r.Service)
	if _, err := r.TargetPort(ports); err != nil {
		c.addAbout(ReferenceBroken, ingress, "%s answers 503: %v", r.Route(), err)
		return
	}
	c.addAbout(PortKept, ingress, "%s keeps port %d here, but would answer 503 at a new site: %v", r.Route(), ports.DefaultPort, unclear)
}

func (c *checker) missingService(ingress meta.Key, r v1.IngressRule) {
	if r.Service == "" { // the rule answers by itself
		return
	}
	if projects.IsShared(c.before(v1.ProjectKind), meta.Key{Kind: v1.ServiceKind.Name, Name: r.Service}) {
		return
	}
	var hint string
	if name := c.similarService(r.Service); name != "" {
		hint = "; did you mean " + name + "?"
	}
	c.addAbout(ServiceMissing, ingress, "%s answers 503: service %s does not exist%s", r.Route(), r.Service, hint)
}

// similarService returns the service that a name means if it lacks its Compose project or is misspelt, or "".
func (c *checker) similarService(name string) string {
	var names []string
	for _, o := range append(c.planned(), c.unplanned(v1.ServiceKind)...) {
		if key := o.Key(); key.Kind == v1.ServiceKind.Name {
			names = append(names, key.Name)
		}
	}
	if i := slices.IndexFunc(names, func(full string) bool { return strings.HasSuffix(full, "-"+name) }); i >= 0 {
		return names[i]
	}
	return meta.Suggest(name, names)
}

// portsOf returns the ports that the VIP of a service gets.
func portsOf(svc *v1.Service) *v1.VIPSpec {
	svc = meta.CloneOf(svc)
	svc.SetDefaults()
	ports := &v1.VIPSpec{Ports: svc.Spec.Ports}
	if v1.HasAllPorts(svc) {
		ports.AllPortsAddress = "some"
	}
	for _, n := range svc.Spec.NodePorts {
		ports.NodePorts = append(ports.NodePorts, v1.OpenPort{NodePort: n})
	}
	return ports
}

// keptPort returns the port of a service to which all nodes keep sending the rules that name none, or 0.
func (c *checker) keptPort(service string) int {
	vip, exists := c.after(v1.VIPKind, service).(*v1.VIP)
	if !exists {
		return 0
	}
	target, err := v1.IngressRule{}.TargetPort(&vip.Spec)
	if err != nil || vip.Spec.DefaultPort != 0 {
		return vip.Spec.DefaultPort
	}
	if i := slices.IndexFunc(vip.Spec.Ports, func(p v1.ServicePort) bool { return p.Protocol == v1.TCP }); i >= 0 {
		return vip.Spec.Ports[i].Port
	}
	return target // it is only published
}

package ingress

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/routing"
)

// This file chooses the certificates that nodes serve for each Ingress, and reports whether it is served.

// Ingresses works on one Ingress at a time.
type Ingresses struct {
	Memory *Memory
}

// Contract implements control.Controller.
func (Ingresses) Contract() control.Contract {
	return control.Contract{
		Name: "ingresses", Kind: "Ingress", Runs: control.OnLeader, Batch: true,
		Reads: []control.Input{
			{Kind: "Ingress", Dependents: withRivals},
			{Kind: "Service", Dependents: routedTo},
			{Kind: "VIP", Dependents: routedTo},
			{Kind: "Secret", Dependents: trigger.Users(v1.IngressKind)},
			{Kind: "Secret", Dependents: keepingChecks},
			{Kind: "Certificate", Dependents: trigger.Users(v1.IngressKind)},
			{Kind: "Node", Same: control.Same(sameNode), Items: trigger.All},
			{Kind: "Node", Dependents: awaitingNodes},
		},
		Writes: []string{"Ingress.status.{observedGeneration,observedSecrets,certificates,challenges,inputs,turn,served,conditions}",
			"Ingress.status.{passwords,addresses}"},
	}
}

func namesWhere(s *control.Snapshot, index, value string) []string {
	return trigger.Indexed(s, v1.IngressKind, index, value)
}

func routedTo(s *control.Snapshot, key meta.Key) []string {
	return namesWhere(s, v1.ByService, key.Name)
}

// withRivals returns an Ingress, and those that have or had one of its routes.
func withRivals(s *control.Snapshot, key meta.Key) []string {
	names := append(namesWhere(s, v1.ByReason, v1.IngressConflict), key.Name)
	if o, ok := s.Get(key); ok {
		for _, r := range o.(*v1.Ingress).Spec.Rules {
			names = append(names, namesWhere(s, v1.ByRoute, r.Route())...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// sameNode is false for any change that matters but a later turn. That is left to awaitingNodes: each change of an Ingress is followed by
// one on each node, which must not cost a run for all others.
func sameNode(a, b *v1.Node) bool {
	was, is := *cmp.Or(a.Status.Ingress, &v1.NodeIngress{}), *cmp.Or(b.Status.Ingress, &v1.NodeIngress{})
	was.Turn = max(was.Turn, is.Turn)
	sameState := a.Status.State == b.Status.State && addressOf(a) == addressOf(b)
	return reflect.DeepEqual(was, is) && sameState && v1.SamePlacementAttributes(a, b)
}

func awaitingNodes(s *control.Snapshot, _ meta.Key) []string {
	return namesWhere(s, v1.ByServed, "false")
}

// problem is why an Ingress is not ready. The zero value is none.
type problem struct{ reason, message string }

func problemf(reason, format string, args ...any) problem {
	return problem{reason, fmt.Sprintf(format, args...)}
}

// Reconcile implements control.Controller.
func (c Ingresses) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	ing, ok := control.Get[v1.Ingress](tx, name)
	if !ok {
		c.Memory.set(name, nil)
		return control.Result{}, nil
	}
	certs, nodes := c.certificates(tx, ing), selectNodes(tx, ing)
	services := servicesOf(tx, ing, nodes.live)
	st := ing.Status
	st.ObservedGeneration, st.ObservedSecrets = ing.Metadata.Generation, certs.secrets
	st.Certificates, st.Challenges = certs.served, v1.IngressChallenges(ing)
	withChecks, held := asServed(tx, ing)
	passwords := pinPasswords(tx, ing, withChecks, firstBack(tx, held) != nil, &st)
	st.Addresses = nodes.addresses()
	if inputs := digest(&st, services.reachable, nodes.chosen, held); inputs != st.Inputs {
		st.Inputs, st.Turn = inputs, max(int64(tx.Revision())+1, st.Turn+1)
	}
	fault, pending, served := nodes.progress(ing, &st)
	st.Served, fault = served, cmp.Or(fault, services.backends)
	is := meta.Condition{Type: v1.ConditionReady, Status: meta.True, Reason: v1.IngressServing, Message: "the selected nodes serve it" + services.remark}
	if p := cmp.Or(conflict(tx, ing), services.fault, certs.fault, passwords, fault, pending, certs.pending, services.starting, services.pending); p.reason != "" {
		is.Status, is.Reason, is.Message = meta.False, p.reason, p.message
	}
	record(tx, ing, is)
	st.Conditions = reportHeld(tx, st.Conditions.With(is, tx.Now()), held)
	control.Modify(tx, ing, func(i *v1.Ingress) { i.Status = st })
	return tx.Result(), nil
}

// digest identifies all that a node must have seen before an Ingress counts as served there.
func digest(st *v1.IngressStatus, services, nodes []string, held []routing.Held) string {
	h := sha256.New()
	_ = json.NewEncoder(h).Encode(struct { // plain data can always be encoded
		Generation      int64
		Certificates    []v1.ServedCertificate
		Challenges      map[string]string `json:",omitempty"`
		Passwords       []v1.Source       `json:",omitempty"`
		Services, Nodes []string
		Held            []routing.Held `json:",omitempty"`
	}{st.ObservedGeneration, st.Certificates, st.Challenges, st.Passwords, services, nodes, held})
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// record adds an event when a fault begins or ends. Waits are none, since each change has one.
func record(tx *control.Tx, ing *v1.Ingress, is meta.Condition) {
	isFault := func(c meta.Condition) bool {
		return c.Status == meta.False && !slices.Contains([]string{v1.IngressPending, v1.IngressIssuing, v1.IngressNoReadyTasks}, c.Reason)
	}
	switch was := ing.Status.Conditions.Find(v1.ConditionReady); {
	case isFault(is) && (was.Reason != is.Reason || was.Message != is.Message):
		tx.Warn(ing, is.Reason, "%s", is.Message)
	case isFault(was) && !isFault(is):
		tx.Event(ing, "Resolved", "resolved: %s", was.Message)
	}
}

// conflict finds a route that nodes give to another Ingress. Admission lets two claims pass only if they are made at the same moment.
func conflict(tx *control.Tx, ing *v1.Ingress) problem {
	for _, r := range ing.Spec.Rules {
		for _, other := range control.Where[v1.Ingress](tx, v1.ByRoute, r.Route()) {
			if v1.CompareIngresses(other, ing) < 0 {
				return problemf(v1.IngressConflict, "the route %s is taken by ingress %s; remove it from one of them", r.Route(), other.Metadata.Name)
			}
		}
		for _, other := range control.Where[v1.Ingress](tx, v1.ByRoute, r.Host+"/") {
			if other.Spec.UIHost() != "" && v1.CompareIngresses(other, ing) < 0 {
				return problemf(v1.IngressConflict, "the host %s is taken by ingress %s; choose another one",
					r.Host, other.Metadata.Name)
			}
		}
	}
	return problem{}
}

// services is the state of the services of an Ingress.
type services struct {
	fault, pending problem
	backends       problem // what nodes have found out about the tasks; it counts only if the nodes have no fault
	starting       problem // tasks that do not listen yet
	remark         string
	reachable      []string // SERVICE:PORT of each rule that leads to a ready task
}

func servicesOf(tx *control.Tx, ing *v1.Ingress, nodes []*v1.Node) (s services) {
	var targets []v1.IngressRule
	for _, r := range ing.Spec.Rules {
		targets = append(targets, r.Targets()...)
	}
	for _, r := range targets {
		svc, ok := control.Get[v1.Service](tx, r.Service)
		if !ok {
			s.fault = cmp.Or(s.fault, problemf(v1.IngressServiceMissing, "service %s does not exist, so %s answers 503", r.Service, r.Route()))
			continue
		}
		ports, isSettled := portsOf(svc), true
		if vip, ok := control.Get[v1.VIP](tx, r.Service); ok && r.Port == 0 {
			ports.DefaultPort, isSettled = vip.Spec.DefaultPort, sameTargets(&vip.Spec, ports)
		}
		port, err := r.TargetPort(ports)
		if err != nil && !isSettled { // the VIP may be about to keep the port
			s.pending = cmp.Or(s.pending, problemf(v1.IngressPending, "the ports of service %s are changing", r.Service))
			continue
		}
		if err != nil {
			s.fault = cmp.Or(s.fault, problemf(v1.IngressPortMissing, "%s answers 503: %v", r.Route(), err))
			continue
		}
		switch {
		case leadsToTask(tx, r, port):
			s.reachable = append(s.reachable, fmt.Sprint(r.Service, ":", port))
			closed, starting := closedPort(ing, r, port, nodes)
			s.backends, s.starting = cmp.Or(s.backends, closed, wrongProtocol(ing, r, port, nodes)), cmp.Or(s.starting, starting)
		case svc.Spec.Mode == v1.Replicated && *svc.Spec.Replicas == 0:
			s.remark = "; service " + r.Service + " is scaled to 0"
		case v1.IsStopped(svc):
			s.remark = "; service " + r.Service + " is stopped"
		default:
			s.pending = cmp.Or(s.pending, problemf(v1.IngressNoReadyTasks, "service %s has no ready task, so %s answers 503", r.Service, r.Route()))
		}
	}
	return s
}

// wrongProtocol returns what a node has found out about the tasks of a rule, which listen at a port.
func wrongProtocol(ing *v1.Ingress, r v1.IngressRule, port int, nodes []*v1.Node) problem {
	https := r.Protocol == v1.BackendHTTPS
	url := v1.BackendURL(r.Service, port, https)
	for _, n := range nodes {
		if n.Status.Ingress == nil || n.Status.Ingress.WrongProtocols[url] == "" || !forwards(ing, r) {
			continue
		}
		found := n.Status.Ingress.WrongProtocols[url]
		return problemf(v1.IngressWrongProtocol, "requests for %s fail, since port %d of service %s %s; %s",
			r.Route(), port, r.Service, found, protocolRemedy(https, found))
	}
	return problem{}
}

func protocolRemedy(https bool, found string) string {
	switch {
	case !https:
		return "set protocol: HTTPS in the rule, or route to a port for plain HTTP"
	case found == v1.BackendLacksTLS:
		return "remove protocol: HTTPS from the rule, or route to another port"
	}
	return "change the TLS settings of the application, or route to another port"
}

// forwards reports whether a target is the service of a rule that needs it. One with a redirect may work without.
func forwards(ing *v1.Ingress, target v1.IngressRule) bool {
	return slices.ContainsFunc(ing.Spec.Rules, func(r v1.IngressRule) bool {
		return r.Redirect == nil && r.Route() == target.Route() && r.Service == target.Service && r.Port == target.Port
	})
}

// portsOf returns the ports that the VIP of a service has, or is about to get.
func portsOf(s *v1.Service) *v1.VIPSpec {
	v := &v1.VIPSpec{Ports: s.Spec.Ports}
	for _, n := range s.Spec.NodePorts {
		v.NodePorts = append(v.NodePorts, v1.OpenPort{NodePort: n})
	}
	if v1.HasAllPorts(s) {
		v.AllPortsAddress = "some"
	}
	return v
}

// sameTargets reports whether rules can name the same ports of two VIPs.
func sameTargets(a, b *v1.VIPSpec) bool {
	return slices.Equal(a.Ports, b.Ports) && slices.EqualFunc(a.NodePorts, b.NodePorts, func(x, y v1.OpenPort) bool {
		return x.TargetPort == y.TargetPort && x.Count == y.Count && x.Protocol == y.Protocol
	})
}

func leadsToTask(tx *control.Tx, r v1.IngressRule, port int) bool {
	vip, ok := control.Get[v1.VIP](tx, r.Service)
	if !ok || len(vip.Spec.Backends) == 0 {
		return false
	}
	is, _ := r.TargetPort(&vip.Spec)
	return is == port
}

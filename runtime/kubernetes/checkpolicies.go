package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// annotationPolicies is the policyRecord of a workload, as JSON. One without a policy has it if those of others have
// given it networks.
const annotationPolicies = projects.AnnotationNetworkPolicies

// policyRecord is what a workload keeps of the NetworkPolicies that select it.
type policyRecord struct {
	Selectors map[string]labelSelector `json:"policies"` // by name
	// LimitsIngress and LimitsEgress are set unless everybody is allowed. From and To are then those who are.
	LimitsIngress bool   `json:"limitsIngress,omitempty"`
	LimitsEgress  bool   `json:"limitsEgress,omitempty"`
	From          []peer `json:"from,omitempty"`
	To            []peer `json:"to,omitempty"`
	IsNetwork     bool   `json:"asNetwork,omitempty"` // see annotationAsNetwork
}

func (m *member) record() {
	r := policyRecord{Selectors: map[string]labelSelector{}, LimitsIngress: !m.admitsAll(), LimitsEgress: !m.reachesAll()}
	r.IsNetwork = m.isNetwork()
	for _, p := range m.policies {
		r.Selectors[p.name] = p.selector
	}
	if !m.isOpen() {
		r.From, r.To = m.in.peers(), m.out.peers()
	}
	data, _ := json.Marshal(r) // it has only texts
	m.object.Meta().Annotate(annotationPolicies, string(data))
}

// party is a workload as CheckPolicies sees it.
type party struct {
	meta.Object
	policyRecord
	identity identity
	networks []string
}

func partyOf(o meta.Object) *party {
	p := &party{Object: o, networks: *networksOf(o)}
	p.identity = identity{map[string]string{namespaceLabel: p.namespace()}, v1.TemplateOf(o).Labels}
	if len(p.networks) == 0 {
		p.networks = []string{v1.DefaultNetwork}
	}
	_ = json.Unmarshal([]byte(o.Meta().Annotations[annotationPolicies]), &p.policyRecord) // most have none
	return p
}

func (p *party) namespace() string { return originOf(p.Object).namespace }

func (p *party) isLimited() bool { return p.LimitsIngress || p.LimitsEgress }

// CheckPolicies refuses objects whose NetworkPolicies would mean something else in a cluster than in Kubernetes, where
// they are stored, and apply to the workloads of all files. The objects are those of KeepNames. pruned is the set
// whose whole content they are, or "".
func CheckPolicies(ctx context.Context, in store.Store, objects []meta.Object, pruned string) error {
	var wanted []*party
	for _, o := range objects {
		if v1.TemplateOf(o) != nil {
			wanted = append(wanted, partyOf(o))
		}
	}
	if !slices.ContainsFunc(wanted, func(p *party) bool { return p.namespace() != "" }) {
		return nil
	}
	stored, err := storedParties(ctx, in)
	if err != nil {
		return err
	}
	isDeclared := func(p *party) bool { return pruned != "" && p.Meta().Labels[v1.SetLabel] == pruned }
	var others []*party
	for _, p := range stored {
		if !isDeclared(p) && !slices.ContainsFunc(wanted, func(w *party) bool { return w.Key() == p.Key() }) {
			others = append(others, p)
		}
	}
	slices.SortFunc(others, func(a, b *party) int { return cmp.Compare(refName(a), refName(b)) })
	starting, err := withoutStoredJobs(ctx, in, wanted)
	if err != nil {
		return err
	}
	var refusals []error
	for _, p := range wanted {
		if p.namespace() == "" {
			continue
		}
		if was := stored[p.Key()]; was != nil && !isDeclared(was) {
			refusals = append(refusals, checkLifted(was, p))
		}
		refusals = append(refusals, checkSelected(p, others))
		if slices.Contains(starting, p) {
			refusals = append(refusals, checkParted(p, starting, others, stored))
		}
	}
	return errors.Join(refusals...)
}

// storedParties leaves out jobs, which may have ended long ago.
func storedParties(ctx context.Context, in store.Store) (map[meta.Key]*party, error) {
	all, _, err := store.ListRaw(ctx, in, v1.ServiceKind.Name, v1.CronJobKind.Name)
	if err != nil {
		return nil, err
	}
	parties := map[meta.Key]*party{}
	for _, raw := range all {
		o, err := v1.Kinds.Decode(raw.JSON)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", raw.Key, err)
		}
		parties[raw.Key] = partyOf(o)
	}
	return parties, nil
}

// withoutStoredJobs leaves out the jobs that exist. They were checked when they were new.
func withoutStoredJobs(ctx context.Context, in store.Store, all []*party) (rest []*party, _ error) {
	for _, p := range all {
		if p.Key().Kind == v1.JobKind.Name {
			if stored, err := store.Find(ctx, in, p.Key()); err != nil {
				return nil, err
			} else if stored != nil {
				continue
			}
		}
		rest = append(rest, p)
	}
	return rest, nil
}

// checkLifted refuses a workload that would lose a limit because it is applied without its policy.
func checkLifted(was, is *party) error {
	opens := was.LimitsIngress && !is.LimitsIngress
	reachesMore := was.LimitsEgress && !is.LimitsEgress
	losesFence := hasEgress(was.Object) && !hasEgress(is.Object)
	isLifted := opens || reachesMore || losesFence
	lacks := func(name string) bool { _, has := is.Selectors[name]; return !has }
	if !isLifted || len(is.Selectors) > 0 && !slices.ContainsFunc(meta.SortedKeys(was.Selectors), lacks) {
		return nil
	}
	return fmt.Errorf("%s would lose the limits of a NetworkPolicy that is not in these files; apply them together, or to lift "+
		"the limits, first apply the policy with the rules ingress: [{}] and egress: [{}]", refName(is))
}

func hasEgress(o meta.Object) bool {
	switch o := o.(type) {
	case *v1.Service:
		return o.Spec.Egress != nil
	case *v1.CronJob:
		return o.Spec.JobTemplate.Egress != nil
	}
	return false
}

// checkSelected refuses a policy that would select workloads of several files, and limit only some of them.
func checkSelected(p *party, others []*party) error {
	for _, other := range others {
		if name := other.missedPolicy(p); name != "" {
			return fmt.Errorf("NetworkPolicy/%s of %s also selects %s, but is not in these files; add it to them",
				name, refName(other), refName(p))
		}
		if name := p.missedPolicy(other); name != "" {
			return fmt.Errorf("NetworkPolicy/%s also selects %s, which is not in these files; apply them together, or narrow "+
				"its podSelector", name, refName(other))
		}
	}
	return nil
}

// missedPolicy returns a policy that limits p, and that another workload lacks although it is selected, or "".
func (p *party) missedPolicy(other *party) string {
	if !p.isLimited() || p.namespace() != other.namespace() || v1.TemplateOf(other.Object).HostNetwork {
		return ""
	}
	for _, name := range meta.SortedKeys(p.Selectors) {
		if _, has := other.Selectors[name]; !has && p.Selectors[name].matches(other.identity.labels) {
			return name
		}
	}
	return ""
}

// checkParted refuses a workload that would lack a connection which the policies allow.
func checkParted(p *party, wanted, others []*party, stored map[meta.Key]*party) error {
	for i, other := range slices.Concat(wanted, others) {
		for _, pair := range [][2]*party{{p, other}, {other, p}} {
			from, to := pair[0], pair[1]
			// A rule of another namespace must not keep anybody from deploying.
			names := func(owner *party, peers []peer, named *party) bool {
				return owner.namespace() == p.namespace() && slices.ContainsFunc(peers, named.identity.isNamedBy)
			}
			isNamedAcrossFiles := i >= len(wanted) && (names(from, from.To, to) || names(to, to.From, from))
			switch lost := lostConnection(from, to, stored); {
			case lost == "":
			case isNamedAcrossFiles:
				return fmt.Errorf("%s, although a rule of a NetworkPolicy allows that, since they are in different files; "+
					"apply them together, or narrow the rule", lost)
			case p.isLimited() && !p.IsNetwork:
				return fmt.Errorf("%s, although the NetworkPolicies allow that, since networks have no direction; to accept "+
					"that, give NetworkPolicy/%s %s; see warrenctl help kubectl", lost, meta.SortedKeys(p.Selectors)[0], asNetwork)
			}
		}
	}
	return nil
}

// lostConnection describes one that is allowed and has no network, or returns "". What is like that already does not
// count, or a newcomer would have the unchanged files of others refused.
func lostConnection(from, to *party, stored map[meta.Key]*party) string {
	if !from.isKeptFrom(to) {
		return ""
	}
	verb := "would not reach"
	if a, b := stored[from.Key()], stored[to.Key()]; a != nil && b != nil {
		if a.isKeptFrom(b) {
			return ""
		} else if hasAny(a.networks, b.networks) {
			verb = "would no longer reach"
		}
	}
	return fmt.Sprintf("%s %s %s", refName(from), verb, refName(to))
}

func (p *party) isKeptFrom(to *party) bool {
	return p.hasOwnNetwork() && to.hasOwnNetwork() && !hasAny(p.networks, to.networks) && p.mayConnectTo(to)
}

func (p *party) hasOwnNetwork() bool {
	t := v1.TemplateOf(p.Object)
	return !t.HostNetwork && t.NetworkOf == ""
}

func (p *party) mayConnectTo(to *party) bool {
	s, isService := to.Object.(*v1.Service)
	if !isService || len(s.Spec.Ports) == 0 && s.Metadata.Annotations[v1.AnnotationAllPorts] == "" {
		return false
	}
	return (!p.LimitsEgress || slices.ContainsFunc(p.To, func(x peer) bool { return x.matches(to.identity) })) &&
		(!to.LimitsIngress || slices.ContainsFunc(to.From, func(x peer) bool { return x.matches(p.identity) }))
}

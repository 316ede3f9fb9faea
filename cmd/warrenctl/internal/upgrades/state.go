package upgrades

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

func nodesIn(in health.Input) (nodes []*v1.Node) {
	in.Snapshot.Each(v1.NodeKind.Name, func(o meta.Object) bool {
		nodes = append(nodes, o.(*v1.Node))
		return true
	})
	return nodes
}

func phaseOf(u *v1.Upgrade) string {
	if !health.IsUpgradeObserved(u) {
		return health.ReasonPending
	}
	return string(u.Status.Phase)
}

func headline(in health.Input, u *v1.Upgrade) string {
	state := "is " + phaseOf(u)
	if health.IsUpgradeObsolete(in, u) {
		state = "has no effect"
	}
	return ctl.Sanitize(fmt.Sprintf("%s to %s %s: %s", ref, u.Spec.Version, state, health.DescribeUpgrade(in, u)))
}

func failureOf(u *v1.Upgrade) string {
	f := u.Status.Failure
	return ctl.When(f.Node != "" && health.IsUpgradeObserved(u), "on node "+f.Node+": "+f.Message)
}

// reportOf returns a node's answer to its present order.
func reportOf(n *v1.Node) string {
	state, message := v1.UpgradeStateOf(n), n.Status.Upgrade.Message
	return string(state) + ctl.When(state != "" && message != "", ": "+message)
}

// printState prints the state of the upgrade and of each node.
func printState(ctx context.Context, p *ctl.Program, s *client.Store) error {
	all, _, err := s.Only(v1.UpgradeKind.Name, v1.NodeKind.Name).List(ctx)
	if err != nil {
		return err
	}
	in := resource.InputOf(p, control.NewSnapshot(v1.Kinds, all, 0))
	if o, declared := in.Snapshot.Get(key); declared {
		u := o.(*v1.Upgrade)
		p.Printf("%s\n", headline(in, u))
		if failure := failureOf(u); failure != "" {
			p.Printf("it has failed %s\n", ctl.Sanitize(failure))
		}
	} else {
		p.Printf("no upgrade is declared\n")
	}
	t := printer.Table{{"NODE", "STATE", "VERSION", "FALLBACK", "UPGRADE"}}
	for _, n := range nodesIn(in) {
		t = append(t, []string{n.Metadata.Name, v1.NodeSummary(n), n.Status.Version, n.Status.FallbackVersion, reportOf(n)})
	}
	t.Print(p.Out)
	return nil
}

// Facts returns the lines of describe about the upgrade of a node, or about an Upgrade.
func Facts(o meta.Object, related []meta.Object) [][2]string {
	switch o := o.(type) {
	case *v1.Node:
		order := o.Status.UpgradeOrder
		return [][2]string{
			{"upgrade", ctl.When(order.Step != "", "to "+order.Version+": "+cmp.Or(reportOf(o), "no answer yet"))},
			{"fallback", o.Status.FallbackVersion},
		}
	case *v1.Upgrade:
		return slices.Concat(upgradeFacts(o), ctl.Collect(resource.All[*v1.Node](related), func(n *v1.Node) [2]string {
			report := reportOf(n)
			return [2]string{"node " + n.Metadata.Name, n.Status.Version + ctl.When(report != "", ", "+report)}
		}))
	}
	return nil
}

func upgradeFacts(u *v1.Upgrade) [][2]string {
	window := "any time"
	if w := u.Spec.Window; w != nil {
		window = fmt.Sprintf("%s (%s) for %s", w.Schedule, cmp.Or(w.TimeZone, "UTC"), w.Duration)
	}
	return [][2]string{
		{"version", u.Spec.Version},
		{"image", u.Spec.EffectiveImage()},
		{"phase", phaseOf(u) + ctl.When(u.Spec.Paused, ", paused")},
		{"failure", failureOf(u)},
		{"waiting", u.Status.Waiting.Message},
		{"window", window},
		{"probation", u.Spec.Probation.String()},
		{"confirm after", u.Spec.ConfirmAfter.String()},
		{"ignores health", ctl.When(u.Spec.IgnoreHealth, "yes")},
	}
}

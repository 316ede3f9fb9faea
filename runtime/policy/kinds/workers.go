package kinds

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
)

// workerView is what workers see of a kind: the functions behind Readers and Shared.
type workerView struct {
	readers func(meta.Object) []string
	shared  func(meta.Object) meta.Object
}

// Readers returns the nodes that see all of an object, which may be nil.
func Readers(o meta.Object) []string {
	if o == nil {
		return nil
	}
	return Of(o.Key().Kind).workers.readers(o)
}

// Shared returns what every worker sees of an object, nil for nothing. The object may be nil.
func Shared(o meta.Object) meta.Object {
	if o == nil {
		return nil
	}
	return Of(o.Key().Kind).workers.shared(o)
}

var (
	hidden = workerView{func(meta.Object) []string { return nil }, func(meta.Object) meta.Object { return nil }}
	public = workerView{hidden.readers, func(o meta.Object) meta.Object { return o }}
	// nodeView shows a node all of itself.
	nodeView = workerView{func(o meta.Object) []string { return []string{o.Meta().Name} }, partly(onlyMesh).shared}
	// volumeView shows a volume to the nodes that have a copy of its data.
	volumeView = workerView{func(o meta.Object) []string { return holders(o.(*v1.Volume)) }, hidden.shared}
)

// toNode shows an object only to the node that it is for.
func toNode[P meta.Object](node func(P) string) workerView {
	return workerView{func(o meta.Object) []string { return []string{node(o.(P))} }, hidden.shared}
}

// partly shows every worker the same part of an object.
func partly[P meta.Object](part func(P) P) workerView {
	return workerView{hidden.readers, func(o meta.Object) meta.Object { return part(o.(P)) }}
}

func holders(v *v1.Volume) []string {
	nodes := append(meta.SortedKeys(v.Status.Move.Leftovers), v.Status.Node, v.Status.Move.To)
	if node := v.Status.Standby.Node; node != v.Status.Move.To {
		nodes = append(nodes, node)
	}
	return slices.DeleteFunc(nodes, func(node string) bool { return !v1.HasCopy(v, node) })
}

// blank returns an object with only the metadata by which o is told apart.
func blank[R any, P meta.Ptr[R]](o P) P {
	out := meta.New[R, P](o.Meta().Name)
	to, from := out.Meta(), o.Meta()
	to.UID, to.Revision, to.Generation, to.Created = from.UID, from.Revision, from.Generation, from.Created
	return out
}

func onlyRoutes(ing *v1.Ingress) *v1.Ingress {
	out := blank(ing)
	out.Spec, out.Status = v1.IngressForNodes(ing)
	return out
}

func onlyAddress(a *v1.FloatingAddress) *v1.FloatingAddress {
	out := blank(a)
	out.Spec, out.Status.MissingIngress = a.Spec, a.Status.MissingIngress
	return out
}

// withoutChanges leaves out what a trial touched: a task that it made knows what it ran before.
func withoutChanges(t *v1.Trial) *v1.Trial {
	out := meta.CloneOf(t)
	out.Spec.Before, out.Spec.Objects, out.Status.Message = nil, nil, ""
	return out
}

// onlyMesh returns what a worker needs to reach another node.
func onlyMesh(n *v1.Node) *v1.Node {
	out, s := blank(n), n.Status
	out.Status = v1.NodeStatus{PublicKey: s.PublicKey, Endpoints: s.Endpoints, Sees: s.Sees, Subnet: s.Subnet, Role: s.Role, State: s.State,
		Downloading: s.Downloading}
	out.Status.Identity = s.Identity                 // a removed machine still has a certificate with the name
	out.Status.RebootOrder.Boot = s.RebootOrder.Boot // node reboot asks whether another node has the turn
	out.Status.Reboot.State = s.Reboot.State         // and a turn, whether another node reboots without one
	for _, b := range s.Blocked {
		if b.Traffic == v1.TrafficTasks || b.Traffic == v1.TrafficTunnels {
			out.Status.Blocked = append(out.Status.Blocked, v1.Blockage{Traffic: b.Traffic})
		}
	}
	if s.Role == v1.RoleManager {
		// A worker reports less to managers that lack a feature.
		out.Status.Version, out.Status.Features = s.Version, s.Features
		out.Status.FallbackVersion = s.FallbackVersion
	}
	return out
}

// onlyImages returns what a worker needs of a service: its images, networks and the checks of its routes, and how far it is,
// for tasks that wait for it.
func onlyImages(s *v1.Service) *v1.Service {
	out := blank(s)
	out.Spec.Image, out.Spec.DependsOn = s.Spec.Image, v1.OnServices(s.Spec.DependsOn)
	out.Spec.Networks, out.Spec.Replicas, out.Spec.Priority = s.Spec.Networks, s.Spec.Replicas, s.Spec.Priority
	out.Spec.Eviction = s.Spec.Eviction
	out.Metadata.Annotate(routing.Annotation, routing.InForce(s).String())
	if failed := v1.FailedDependencies(s); len(failed) > 0 {
		out.Status.Dependencies = &v1.DependencyStatus{Failed: failed}
	}
	out.Spec.InitContainers, out.Spec.Sidecars = onlyNames(s.Spec.InitContainers), onlyNames(s.Spec.Sidecars)
	out.Status.Image.Digest, out.Status.Image.Containers = s.Status.Image.Digest, s.Status.Image.Containers
	out.Status.PreviousImages, out.Status.PreviousContainerImages = s.Status.PreviousImages, s.Status.PreviousContainerImages
	out.Status.Desired, out.Status.Unready, out.Status.Completed = s.Status.Desired, s.Status.Unready, s.Status.Completed
	return out
}

func onlyNames(all []v1.Container) (out []v1.Container) {
	for _, c := range all {
		out = append(out, v1.Container{Name: c.Name, Image: c.Image})
	}
	return out
}

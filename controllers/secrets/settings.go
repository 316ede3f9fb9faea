package secrets

import (
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/nodesettings"
)

// rulesChanged triggers all nodes when a rule changes that has a say in the logins of nodes.
func rulesChanged(old, new *v1.Cluster) []string {
	if reflect.DeepEqual(loginRules(old), loginRules(new)) {
		return nil
	}
	return control.All
}

func loginRules(cluster *v1.Cluster) (rules []v1.NodeSettingsRule) {
	if cluster == nil {
		return nil
	}
	for _, rule := range cluster.Spec.NodeSettings {
		if s := rule.Set; s.ProxyCredentials != "" || len(s.RegistryLogins)+len(s.RegistryMirrors) > 0 {
			rules = append(rules, rule)
		}
	}
	return rules
}

func isInSettings(s *control.Snapshot, key meta.Key) bool {
	cluster, ok := s.Get(meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	return ok && slices.Contains(cluster.(*v1.Cluster).Spec.References(), key)
}

// settingSources returns the Secrets with which a node logs in to its proxy and to registries.
func settingSources(tx *control.Tx, n *v1.Node) (all []v1.Source) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return nil
	}
	settings := nodesettings.From(nodesettings.Declared(loginRules(cluster), n))
	if name := settings.ProxyCredentials; name != "" {
		all = append(all, v1.Source{Kind: v1.SecretKind.Name, Name: name})
	}
	if len(settings.RegistryLogins) == 0 || nodesettings.Obstacle(n, v1.NodeSetting{Name: nodesettings.RegistryLogin}) != "" {
		return all
	}
	// A manager pulls and resolves tags for users and for other nodes, and can read every Secret anyway.
	needsAll := n.Status.Role == v1.RoleManager && !v1.IsWitness(n)
	needed := serversOf(neededImages(tx, n), settings.RegistryMirrors)
	for _, login := range settings.RegistryLogins {
		if registry, name, _ := strings.Cut(login, "="); needsAll || needed[registry] {
			all = append(all, v1.Source{Kind: v1.SecretKind.Name, Name: name})
		}
	}
	return all
}

// neededImages returns the images that a node may have to pull.
func neededImages(tx *control.Tx, n *v1.Node) []string {
	all := orderedImages(n)
	for _, t := range control.Where[v1.Task](tx, v1.ByNode, n.Metadata.Name) {
		// A task that shows a run has the image that the node itself has reported.
		if uses(t) && t.Metadata.Annotations[v1.AnnotationRunUID] == "" {
			all = append(all, imagesOf(&t.Spec.TaskTemplate)...)
		}
	}
	for _, c := range control.Where[v1.CronJob](tx, v1.ByNode, n.Metadata.Name) {
		all = append(all, imagesOf(v1.TemplateOf(c))...)
	}
	return all
}

func imagesOf(t *v1.TaskTemplate) []string {
	all := []string{t.Image}
	for _, c := range slices.Concat(t.InitContainers, t.Sidecars) {
		if c.Image != "" {
			all = append(all, c.Image)
		}
	}
	return all
}

// serversOf returns the registries of images, and their mirrors. mirrors are those of the cluster: a worker could
// report any server as a mirror of its own.
func serversOf(images, mirrors []string) map[string]bool {
	registries := map[string]bool{}
	for _, image := range images {
		registry, _, _ := strings.Cut(v1.FullImageName(image), "/")
		registries[registry] = true
	}
	servers := maps.Clone(registries)
	for _, text := range mirrors {
		registry, mirror, _ := strings.Cut(text, "=")
		if u, err := url.Parse(mirror); err == nil && registries[registry] {
			servers[u.Host] = true
		}
	}
	return servers
}

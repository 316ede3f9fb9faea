package projects

import (
	"reflect"
	"strings"
	"sync"

	v1 "warren.io/warren/apis/v1"
)

// survey is what the checks of all objects of one project have to know about the cluster.
type survey struct {
	*Index
	project      string
	fields       map[string]rules
	own, foreign func() *holdings
	nodePorts    func() map[publishedPort]bool
	revisions    func() []*v1.Revision // nil unless a write is checked
}

// holdings are the names that some objects have taken.
type holdings struct {
	ports                                   map[publishedPort]bool
	networks, aliases, hosts, privateImages map[string]bool
}

type publishedPort struct {
	protocol v1.Protocol
	number   int
}

func (x *Index) survey(project string) *survey {
	return &survey{x, project, fields(),
		sync.OnceValue(func() *holdings { return x.holdings(func(p string) bool { return p == project }) }),
		sync.OnceValue(func() *holdings { return x.holdings(func(p string) bool { return p != project }) }),
		sync.OnceValue(x.portsOfNodes), nil}
}

func (x *Index) holdings(selects func(project string) bool) *holdings {
	h := &holdings{map[publishedPort]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}}
	add := func(to map[string]bool, names ...string) {
		for _, name := range names {
			to[strings.ToLower(name)] = true
		}
	}
	for _, o := range x.objects {
		if !selects(x.Of(o)) {
			continue
		}
		if t := v1.TemplateOf(o); t != nil {
			add(h.networks, *fieldsOf(o).networks...)
			for _, image := range t.AllImages() {
				h.privateImages[Repository(image)] = h.privateImages[Repository(image)] || t.ImageCredentials != ""
			}
		}
		switch o := o.(type) {
		case *v1.Ingress:
			for _, r := range o.Spec.Rules {
				add(h.hosts, r.Host)
			}
		case *v1.Service:
			add(h.aliases, o.Spec.Aliases...)
			add(h.aliases, o.Spec.TaskAliases...)
			for _, p := range o.Spec.Ports {
				if o.Spec.HostNetwork { // a published port would take its place as soon as the task restarts
					h.ports[publishedPort{p.Protocol, p.TargetPort}] = true
				}
			}
			for _, p := range o.Spec.Published() {
				for i := range max(p.Count, 1) {
					h.ports[publishedPort{p.Protocol, p.HostPort + i}] = true
				}
			}
		}
	}
	return h
}

// isReserved reports whether only the project can give that name to something new.
func (s *survey) isReserved(name string) bool {
	return IsNamedAfter(name, s.project) && len(s.NamedAfter(name)) <= len(s.project)
}

// grant returns a list of spec.grants by its name in a manifest.
func (s *survey) grant(name string) []string {
	for f, list := range reflect.ValueOf(s.Settings(s.project).Grants).Fields() {
		if jsonName(f) == name {
			return list.Interface().([]string)
		}
	}
	return nil
}

package kubernetes

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const noServiceLinks = "there are no variables like DB_SERVICE_HOST; use the name of the service"

// maxExpanded limits what the references of a container stand for. Each variable can double the one before.
const maxExpanded = 1 << 20

const (
	// maxVariables limits the bytes in the variables and arguments of all containers, since a file can have thousands.
	maxVariables = 32 << 20
	// variableCost is what a variable or a reference counts besides its text.
	variableCost = 128
)

// spend counts bytes against maxVariables, and reports whether they fit. It refuses the first that do not.
func (c *converter) spend(size int, n *yaml.Node, path string) bool {
	if c.spent > maxVariables {
		return false
	}
	c.spent += size
	if c.spent > maxVariables {
		c.refuse(n, path, "the variables of all containers expand to more than %d MiB", maxVariables>>20)
		return false
	}
	return true
}

var (
	// variableName matches the names that are usual in env.
	variableName = meta.Pattern(`^[A-Za-z_][A-Za-z0-9_.-]*$`)
	// usualName tells a reference from a command for a shell, like $(date).
	usualName = meta.Pattern(`^[A-Z][A-Z0-9_]+$`)
)

// variable is a variable of a container.
type variable struct {
	v1.EnvSource        // its name, and where its value is if it has none of its own
	written      string // its own value, as the node would expand it
	text         string // its value, if that is in the files
	known        bool   // whether it is
	imported     bool   // by envFrom
	referred     bool   // by $(NAME)
	node         *yaml.Node
	path         string
}

// scope has the variables of a container that are defined so far.
type scope struct {
	*converter
	all      []*variable
	latest   map[string]*variable
	early    map[string]bool // names that were referred to before env had them
	open     bool            // envFrom has more variables than the files tell
	onNode   bool            // a reference stands for something that must be looked up on the node
	expanded int
}

// environment converts env and envFrom, and the references to them. It replaces references itself if all of them lead to texts in the
// container. Otherwise the node does, so that the values of Secrets and ConfigMaps stay out of the Service.
func (c *converter) environment(w *workload, out *v1.Container, resources v1.Resources, n *yaml.Node, path string) {
	s := &scope{converter: c, latest: map[string]*variable{}, early: map[string]bool{}}
	var sources []v1.EnvSource
	readFirst(n, path, "envFrom", c.each(func(_ int, n *yaml.Node, path string) { sources = append(sources, s.envFrom(n, path)) }))
	readFirst(n, path, "env", c.each(func(_ int, n *yaml.Node, path string) { s.env(w, resources, n, path) }))
	command, args := s.expandAll(out.Command, n, path+".command"), s.expandAll(out.Args, n, path+".args")
	if s.expanded > maxExpanded {
		c.refuse(n, path, "its references to variables expand to more than %d bytes", maxExpanded)
	}
	if out.ExpandEnv = s.onNode; !s.onNode {
		out.Command, out.Args = command, args
	}
	// An optional variable leaves one of envFrom as it is.
	unsure := slices.ContainsFunc(s.all, func(v *variable) bool { return v.Optional || v.imported && !variableName().MatchString(v.Name) })
	lookedUp := s.onNode || s.open || unsure
	if lookedUp {
		out.EnvFrom = sources
	}
	var imported, own v1.Env
	for _, v := range s.all {
		switch last := s.latest[v.Name]; {
		case v.imported && (lookedUp || last != v):
		case v.imported:
			imported = append(imported, v1.EnvVar{Name: v.Name, Value: v.text, Secret: v.Secret, Key: v.secretKey()})
		case last != v:
			if last.Optional || v.referred && s.onNode {
				c.refuse(last.node, last.path, "%s is set twice, and the first value counts, too; rename one of them", v.Name)
			}
		case v.known && !s.onNode:
			own = append(own, v1.EnvVar{Name: v.Name, Value: v.text})
		case v.Config == "" && v.Field == "" && !v.Optional:
			own = append(own, v1.EnvVar{Name: v.Name, Value: v.written, Secret: v.Secret, Key: v.Key})
		case s.onNode && s.early[v.Name]: // the node would know it by then
			c.refuse(v.node, v.path, "$(%s) is used before it is set; put it first", v.Name)
		default:
			out.EnvFrom = append(out.EnvFrom, v.EnvSource)
		}
	}
	// The written order makes no difference to a program, but it is part of the template: another one would replace tasks.
	if out.Env = slices.Concat(imported, own); position(n, "env") < position(n, "envFrom") {
		out.Env = slices.Concat(own, imported)
	}
}

func (v *variable) secretKey() string {
	if v.Secret == "" {
		return ""
	}
	return v.Key
}

func position(n *yaml.Node, field string) int {
	return slices.IndexFunc(n.Content, func(key *yaml.Node) bool { return key.Value == field })
}

func (s *scope) define(v *variable) {
	s.all, s.latest[v.Name] = append(s.all, v), v
}

// envFrom converts an entry of envFrom, and defines its variables if the files have them.
func (s *scope) envFrom(n *yaml.Node, path string) (from v1.EnvSource) {
	c := s.converter
	ref := func(name *string) handler {
		return c.nested(fields{"name": c.reference(name), "optional": into(c, &from.Optional)})
	}
	c.read(n, path, fields{"configMapRef": ref(&from.Config), "secretRef": ref(&from.Secret), "prefix": into(c, &from.Prefix)})
	source, _ := from.Source()
	o := c.data[source]
	if o == nil || !c.spend(variableCost, n, path) {
		s.open = true
		return from
	}
	for _, key := range keysOf(o) {
		v := &variable{EnvSource: v1.EnvSource{Name: from.Prefix + key, Secret: from.Secret, Config: from.Config, Key: key}, imported: true}
		if config, ok := o.(*v1.Config); ok {
			v.text, v.known = config.Spec.Data[key], true
		}
		if !c.spend(variableCost+len(v.Name)+len(v.text), n, path) {
			break
		}
		s.define(v)
	}
	return from
}

// env converts and defines an entry of env.
func (s *scope) env(w *workload, resources v1.Resources, n *yaml.Node, path string) {
	c, v := s.converter, &variable{node: n, path: path}
	if !c.spend(variableCost, n, path) {
		return
	}
	key := func(name *string) handler {
		return c.nested(fields{"name": c.reference(name), "key": into(c, &v.Key), "optional": into(c, &v.Optional)})
	}
	fixed := func(text string) { v.written = strings.ReplaceAll(text, "$", "$$") }
	c.read(n, path, fields{"name": into(c, &v.Name), "value": into(c, &v.written), "valueFrom": c.nested(fields{
		"secretKeyRef": key(&v.Secret), "configMapKeyRef": key(&v.Config),
		"fieldRef": func(n *yaml.Node, path string) {
			var text string
			text, v.Field = c.fieldRef(w, n, path)
			fixed(text)
		},
		"resourceFieldRef": func(n *yaml.Node, path string) { fixed(c.resourceFieldRef(resources, n, path)) },
	})})
	source, referred := v.Source()
	switch o := c.data[source]; {
	case text(n, "value") != "" && position(n, "valueFrom") >= 0 && (referred || v.Field != ""):
		c.refuse(n, path, "has a value and valueFrom; write one of them")
	case !referred && v.Field == "":
		v.text, v.known = s.expand(v.written, n, path+".value"), true
	case o == nil:
	case hasKey(o, v.Key):
		v.Optional = false
		if config, ok := o.(*v1.Config); ok {
			v.text, v.known = config.Spec.Data[v.Key]
			c.spend(len(v.text), n, path)
		}
	case !v.Optional:
		c.refuse(n, path+".valueFrom", "%s has no key %s", source, v.Key)
	}
	s.define(v)
}

func (s *scope) expandAll(words []string, n *yaml.Node, path string) (all []string) {
	for _, word := range words {
		all = append(all, s.expand(word, n, path))
	}
	return all
}

// expand replaces the references in a text. The result only counts unless onNode is set in the end.
func (s *scope) expand(text string, n *yaml.Node, path string) string {
	if !s.spend(len(text), n, path) {
		return text
	}
	return v1.ExpandEnv(text, func(name string) (string, bool) {
		if !s.spend(variableCost, n, path) {
			return "", false
		}
		v := s.latest[name]
		if v == nil || v.imported {
			s.early[name] = true
		}
		switch {
		case v != nil:
			v.referred, s.onNode = true, s.onNode || !v.known || v.Config != ""
			s.expanded += len(v.text)
			return v.text, s.expanded <= maxExpanded && s.spend(len(v.text), n, path)
		case s.open:
			s.onNode = s.onNode || variableName().MatchString(strings.TrimLeft(name, "0123456789"))
		case strings.HasSuffix(name, "_SERVICE_HOST") || strings.HasSuffix(name, "_SERVICE_PORT"):
			s.refuse(n, path, "$(%s) has no equivalent here: %s", name, noServiceLinks)
		case usualName().MatchString(name):
			s.warn(n, path, "$(%s) stays as it is written, as in Kubernetes: no variable of that name comes before it", name)
		}
		return "", false
	})
}

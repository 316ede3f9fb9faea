// Package compose converts Compose files to objects, using the library of the Compose project. Services become Services, and what they
// share becomes Volumes, Configs and Secrets. Keys without an equivalent are reported with their line; if they cannot be omitted
// safely, the files are rejected.
//
// Names in Compose files are local to the project, those of Warren are global. So the service db of the project shop is called
// shop-db, and its tasks search the domain shop.warren first, where db resolves to it.
package compose

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// Options configure how files are read.
type Options struct {
	// Name is the name of the project. Default: from the environment, the files or their directory.
	Name string
	// Env is the environment for variables, like os.Environ.
	Env []string
	// Profiles are enabled in addition to COMPOSE_PROFILES; "*" enables all.
	Profiles []string
	// EnvFiles have the variables that Env does not have, instead of .env. Later ones take precedence.
	EnvFiles []string
	// Tree has the files. Default: those of this machine.
	Tree Tree
	// Strict rejects variables that are not set, instead of warning about them. It is for sources that nobody attends.
	Strict bool
	// OnInclude, if not nil, is called with the absolute name of each file that include or extends names.
	OnInclude func(name string)
}

// Project is the converted content of Compose files.
type Project struct {
	Name    string
	Objects []meta.Object
	// Warnings say what was omitted, and what somebody has to do.
	Warnings []manifest.Problem
	// disabled are the services whose profiles are not enabled.
	disabled map[string]bool
}

// KeepsPruned reports whether pruning keeps an object that is not in the files: volumes, as with docker compose, and services of other
// profiles.
func (p *Project) KeepsPruned(key meta.Key) bool {
	return key.Kind == v1.VolumeKind.Name || key.Kind == v1.ServiceKind.Name && p.disabled[key.Name]
}

// Detect reports whether a text is a Compose file, or an override of one.
func Detect(text []byte) bool {
	if !bytes.Contains(text, []byte("services")) && !bytes.Contains(text, []byte("include")) {
		return false
	}
	var n yaml.Node
	if yaml.Unmarshal(text, &n) != nil || len(n.Content) == 0 || n.Content[0].Kind != yaml.MappingNode {
		return false
	}
	found := false
	for i, top := 0, n.Content[0].Content; i+1 < len(top); i += 2 {
		switch top[i].Value {
		case "kind", "apiVersion":
			return false
		case "services":
			found = found || top[i+1].Kind == yaml.MappingNode || isEmpty(top[i+1])
		case "include":
			found = found || top[i+1].Kind == yaml.SequenceNode
		}
	}
	return found
}

// Load reads Compose files, each of which overrides the previous ones. Mistakes are returned as *manifest.Problems.
func Load(ctx context.Context, files []manifest.Text, o Options) (*Project, error) {
	c := &converter{sources: newSources(files), volumes: map[string]*v1.Volume{}, writers: map[string]int{}, configs: map[string]*v1.Config{},
		secrets: map[string]*v1.Secret{}, healthAwaited: map[string]bool{}, origins: map[string]string{}, dirs: map[string][]string{}, globalWriters: map[string]int{}}
	if err := c.load(ctx, files, o); err != nil {
		return nil, err
	}
	if long := c.longNames(); len(long) > 0 {
		return nil, &manifest.Problems{List: long}
	}
	out := &Project{Name: label(c.project.Name), disabled: map[string]bool{}}
	for name := range c.project.DisabledServices {
		out.disabled[c.name(name)] = true
	}
	for _, s := range c.project.Services {
		for name, d := range s.DependsOn {
			c.healthAwaited[name] = c.healthAwaited[name] || d.Condition == types.ServiceConditionHealthy
		}
	}
	var services []meta.Object
	for _, name := range meta.SortedKeys(c.project.Services) {
		s := c.project.Services[name]
		o := c.service(&s)
		c.check(o, at("services", name))
		services = append(services, o)
	}
	out.Objects = append(c.shared(), services...)
	c.checkDuplicates(services)
	c.checkNestedDirs()
	if len(c.problems) > 0 {
		c.problems = append(c.problems, c.unset...) // they may be the cause
		byLine(c.problems)
		more := max(len(c.problems)-manifest.MaxShown, 0)
		return nil, &manifest.Problems{List: c.problems[:len(c.problems)-more], More: more}
	}
	out.Warnings = c.warnings
	byLine(out.Warnings)
	return out, nil
}

func byLine(all []manifest.Problem) {
	slices.SortStableFunc(all, func(a, b manifest.Problem) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, strings.Compare(a.Path, b.Path))
	})
}

// converter converts a project.
type converter struct {
	project            *types.Project
	tree               Tree
	sources            sources
	warnings, problems []manifest.Problem
	// volumes, configs and secrets are created when services use them, by name. writers counts the tasks that write a volume.
	volumes map[string]*v1.Volume
	writers map[string]int
	configs map[string]*v1.Config
	secrets map[string]*v1.Secret
	// healthAwaited are the services whose health other services wait for.
	healthAwaited map[string]bool
	// origins maps kinds and names in the cluster to their names in the files; dirs are the directories that became volumes.
	origins map[string]string
	dirs    map[string][]string
	// globalWriters counts the global services that write a volume.
	globalWriters map[string]int
	unset         []manifest.Problem // variables without a value
}

// claimName records the name of something in the cluster, and rejects a second use.
func (c *converter) claimName(here []string, kind, name, origin string) {
	key := kind + " " + name
	if was := c.origins[key]; was != "" && was != origin {
		c.refuse(here, "%s and %s would both be the %s %s; '_', '/' and capitals become '-' and small letters", was, origin, kind, name)
	}
	c.origins[key] = origin
}

// checkNestedDirs rejects directories inside of each other, which would be separate volumes.
func (c *converter) checkNestedDirs() {
	for _, dir := range meta.SortedKeys(c.dirs) {
		for _, top := range meta.SortedKeys(c.dirs) {
			if dir != top && (top == "." || strings.HasPrefix(dir, top+"/")) {
				c.refuse(c.dirs[dir], "%s lies in %s, and each would be a volume of its own; name one volume, and mount it in both places", dir, top)
			}
		}
	}
}

// at returns a path in a Compose file.
func at(path ...string) []string { return path }

func (c *converter) warn(path []string, format string, args ...any) {
	c.warnings = append(c.warnings, c.sources.problem(path, format, args...))
}

func (c *converter) refuse(path []string, format string, args ...any) {
	c.problems = append(c.problems, c.sources.problem(path, format, args...))
}

// name returns the name in the cluster for a name in the project.
func (c *converter) name(of string) string { return label(c.project.Name) + "-" + label(of) }

// longNames finds services whose names in the cluster are too long, usually because of the project's.
func (c *converter) longNames() (all []manifest.Problem) {
	for _, name := range meta.SortedKeys(c.project.Services) {
		if full := c.name(name); len(full) > v1.MaxServiceName {
			all = append(all, c.sources.problem(at("services", name), "would be called %s, which has %d characters; at most %d are allowed: choose a shorter name for the project with --set NAME, or for the service",
				full, len(full), v1.MaxServiceName))
		}
	}
	return all
}

// label converts a name of Compose, which may contain '_' and capitals.
func label(name string) string {
	fit := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}
	return strings.Trim(strings.Map(fit, strings.ToLower(name)), "-")
}

// truncateName shortens a generated name.
func truncateName(name string) string {
	if len(name) <= meta.MaxName {
		return name
	}
	return fmt.Sprintf("%s-%x", strings.Trim(name[:meta.MaxName-9], "-"), sha256.Sum256([]byte(name)))[:meta.MaxName]
}

// shared returns the objects that services share, sorted by kind and name.
func (c *converter) shared() (all []meta.Object) {
	for _, name := range meta.SortedKeys(c.volumes) {
		v := c.volumes[name]
		switch {
		case c.globalWriters[name] > 0 && c.writers[name] == 2*c.globalWriters[name]: // each node has its own volume, as in a swarm
			v.Spec.PerSlot = true
		case c.writers[name] > 1:
			v.Spec.Access = v1.ManyWriters
		}
		c.check(v, at("volumes"))
		all = append(all, v)
	}
	for _, name := range meta.SortedKeys(c.secrets) {
		c.check(c.secrets[name], at("secrets"))
		all = append(all, c.secrets[name])
	}
	for _, name := range meta.SortedKeys(c.configs) {
		c.check(c.configs[name], at("configs"))
		all = append(all, c.configs[name])
	}
	return all
}

// checkDuplicates finds services whose names only differ in '_' or capitals.
func (c *converter) checkDuplicates(services []meta.Object) {
	seen := map[string]bool{}
	for _, o := range services {
		name := o.Key().Name
		if seen[name] {
			c.refuse(at("services"), "two services would be called %s; '_' and capitals become '-' and small letters", name)
		}
		seen[name] = true
	}
}

// keys maps fields of a Service to the keys of a Compose file from which they are converted, if the names differ.
var keys = map[string]string{
	"env": "environment", "args": "command", "command": "entrypoint", "mounts": "volumes", "workingDir": "working_dir", "readiness": "healthcheck",
	"placement": "deploy", "update": "deploy", "resources": "deploy", "replicas": "deploy", "shmSize": "shm_size", "stopSignal": "stop_signal",
	"stopGracePeriod": "stop_grace_period", "extraHosts": "extra_hosts", "capabilities": "cap_add", "dependsOn": "depends_on",
	"nodePorts": "ports",
}

// check validates an object, and reports problems at the place in the file from which it was converted.
func (c *converter) check(o meta.Object, path []string) {
	o = o.Clone()
	o.SetDefaults()
	var wrong meta.Problems
	o.Validate(&wrong)
	for _, w := range wrong.List {
		field, _, _ := strings.Cut(strings.TrimPrefix(w.Path, "spec."), ".")
		field, _, _ = strings.Cut(field, "[")
		if key := keys[field]; key != "" {
			field = key
		}
		p := c.sources.problem(append(path[:len(path):len(path)], field), "%s", w.Reason)
		p.Object, p.Path = strings.ToLower(o.Key().Kind)+"/"+o.Key().Name, w.Path
		c.problems = append(c.problems, p)
	}
}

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
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/policy/composename"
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
	// Strict rejects variables that are not set and missing directories, instead of warning. It is for sources that nobody attends.
	Strict bool
	// OnInclude and OnExtend, if not nil, are called with the absolute name of each file that include or extends names.
	OnInclude, OnExtend func(name string)
	// Deployed, if not nil, returns the volumes of the cluster. It is called only for a project that mounts directories.
	Deployed func() []*v1.Volume
	// Large, if not nil, reads the directories that do not fit into a Secret. The caller has to send Project.Images.
	Large LargeTree

	images map[string]*upload.Image // by the name of the Secret; further readings of the files share them
}

// Project is the converted content of Compose files.
type Project struct {
	// Name is the name in the cluster, and DockerName the one in the files or options, which may have '_'.
	Name, DockerName string
	Objects          []meta.Object
	// Warnings say what was omitted, and what somebody has to do.
	Warnings []manifest.Problem
	// Builds say how the images of the services with the key build are made.
	Builds []Build
	// written maps the names of the services to those in sources.
	written map[string]string
	sources sources
	notes   []note
	// unpublished are the ports that macvlan networks keep from being published, by the name in the files.
	unpublished map[string]writtenPorts
	// disabled are the services whose profiles are not enabled.
	disabled map[string]bool
	// services are the places of the services, by name.
	services map[string]manifest.Document
	// These are what the objects were made of.
	files   []manifest.Text
	options Options
	tree    Tree
	project *types.Project
	missing []missing
}

// Place returns where a service, or the service of an Ingress, is written. For other objects it returns "" and 0.
func (p *Project) Place(key meta.Key) (file string, line int) {
	var d manifest.Document
	switch key.Kind {
	case v1.ServiceKind.Name:
		d = p.services[key.Name]
	case v1.IngressKind.Name:
		d = p.services[strings.TrimSuffix(key.Name, plainSuffix)]
	}
	return d.File, d.Line
}

// KeepsPruned reports whether pruning keeps an object that is not in the files: volumes, as with docker compose, and services of other
// profiles with their Ingresses.
func (p *Project) KeepsPruned(key meta.Key) bool {
	return key.Kind == v1.VolumeKind.Name || key.Kind == v1.ServiceKind.Name && p.disabled[key.Name] ||
		key.Kind == v1.IngressKind.Name && p.disabled[strings.TrimSuffix(key.Name, plainSuffix)]
}

// Detect reports whether a text is a Compose file, or an override of one.
func Detect(text []byte) bool {
	text, err := textfile.Decode(text)
	if err != nil || !bytes.Contains(text, []byte("services")) && !bytes.Contains(text, []byte("include")) {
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
	files, err := decodeAll(files)
	if err != nil {
		return nil, err
	}
	if o.images == nil {
		o.images = map[string]*upload.Image{}
	}
	c := &converter{sources: newSources(files), volumes: map[string]*v1.Volume{}, writers: map[string]int{}, configs: map[string]*v1.Config{},
		secrets: map[string]*v1.Secret{}, healthAwaited: map[string]bool{}, origins: map[string]string{},
		globalWriters: map[string]int{}, strict: o.Strict, deployed: o.Deployed, large: o.Large, images: o.images}
	if err := c.load(ctx, files, o); err != nil {
		return nil, err
	}
	out := &Project{Name: label(c.project.Name), DockerName: c.project.Name, disabled: map[string]bool{},
		services: map[string]manifest.Document{}, written: map[string]string{}, sources: c.sources,
		files: files, options: o, tree: c.tree, project: c.project, missing: c.missing}
	for name := range c.project.DisabledServices {
		out.disabled[c.name(name)] = true
	}
	for _, s := range c.project.Services {
		for name, d := range s.DependsOn {
			c.healthAwaited[name] = c.healthAwaited[name] || d.Condition == types.ServiceConditionHealthy
		}
	}
	var services, ingresses []meta.Object
	c.readTraefikOptions()
	for _, name := range meta.SortedKeys(c.project.Services) {
		s := c.project.Services[name]
		o := c.service(&s)
		services = append(services, o)
		out.written[o.Metadata.Name] = name
	}
	out.notes, out.Builds, out.unpublished = c.noted, c.builds, c.unpublished
	c.warnOfFixedAddresses(services)
	c.standbys()
	if c.traefik {
		ingresses = c.ingresses(services)
		listIngresses(services, ingresses)
	}
	for i, name := range meta.SortedKeys(c.project.Services) {
		c.check(services[i], at("services", name))
		file, line := c.sources.find(at("services", name))
		out.services[services[i].Key().Name] = manifest.Document{File: file, Line: line}
	}
	out.Objects = slices.Concat(c.shared(), services, ingresses)
	c.checkDuplicates(services)
	if len(c.problems) > 0 {
		c.problems = append(distinct(c.problems), c.unset...) // they may be the cause
		byLine(c.problems)
		more := max(len(c.problems)-manifest.MaxShown, 0)
		return nil, &manifest.Problems{List: c.problems[:len(c.problems)-more], More: more}
	}
	byLine(c.warnings)
	out.Warnings = distinct(c.warnings)
	return out, nil
}

// listIngresses notes in each service which Ingresses were made of its labels.
func listIngresses(services, ingresses []meta.Object) {
	names := map[string][]string{}
	for _, o := range ingresses {
		service := strings.TrimSuffix(o.Key().Name, plainSuffix)
		names[service] = append(names[service], o.Key().Name)
	}
	for _, o := range services {
		o.Meta().Annotate(manifest.AnnotationIngresses, strings.Join(names[o.Key().Name], " "))
	}
}

func byLine(all []manifest.Problem) {
	slices.SortStableFunc(all, func(a, b manifest.Problem) int {
		return cmp.Or(strings.Compare(a.File, b.File), a.Line-b.Line, strings.Compare(a.Path, b.Path))
	})
}

// distinct removes repetitions: what several services share is converted for each of them.
func distinct(all []manifest.Problem) []manifest.Problem {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(p manifest.Problem) bool {
		repeated := seen[p.String()]
		seen[p.String()] = true
		return repeated
	})
}

// converter converts a project.
type converter struct {
	project            *types.Project
	tree               Tree
	budget             budget
	strict             bool
	traefik            bool     // its labels become Ingresses
	accessLog          bool     // of those Ingresses
	trustedProxies     []string // likewise
	sources            sources
	warnings, problems []manifest.Problem
	noted              []note
	builds             []Build
	deployed           func() []*v1.Volume // may be nil
	large              LargeTree           // likewise
	images             map[string]*upload.Image
	unpublished        map[string]writtenPorts
	// volumes, configs and secrets are created when services use them, by name. writers counts the tasks that write a volume.
	volumes map[string]*v1.Volume
	writers map[string]int
	configs map[string]*v1.Config
	secrets map[string]*v1.Secret
	// healthAwaited are the services whose health other services wait for.
	healthAwaited map[string]bool
	// origins maps kinds and names in the cluster to their names in the files.
	origins map[string]string
	dirs    []string // see volumeDirs
	// globalWriters counts the global services that write a volume.
	globalWriters map[string]int
	unset         []manifest.Problem // variables without a value
	missing       []missing          // the same, with their names
}

// at returns a path in a Compose file.
func at(path ...string) []string { return path }

func (c *converter) warn(path []string, format string, args ...any) {
	c.warnings = append(c.warnings, c.sources.problem(path, format, args...))
}

// warnMinor adds a warning on which nobody has to act.
func (c *converter) warnMinor(path []string, format string, args ...any) {
	p := c.sources.problem(path, format, args...)
	p.IsMinor = true
	c.warnings = append(c.warnings, p)
}

// ask adds a warning that does not hold in a cluster which gives the grant.
func (c *converter) ask(g manifest.Grant, path []string, format string, args ...any) {
	p := c.sources.problem(path, format, args...)
	p.Asks = g
	c.warnings = append(c.warnings, p)
}

func (c *converter) askPermission(p v1.Permission, path []string) {
	c.ask(manifest.Grant{Permission: p}, path, "needs the cluster's permission: warrenctl help devices")
}

func (c *converter) refuse(path []string, format string, args ...any) {
	c.problems = append(c.problems, c.sources.problem(path, format, args...))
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
		composename.Origin{Project: c.project.Name, Source: c.origins["volume "+name]}.Record(v)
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

// keys maps fields of a Service to the keys of a Compose file from which they are converted, if the names differ.
var keys = map[string]string{
	"env": "environment", "args": "command", "command": "entrypoint", "mounts": "volumes", "workingDir": "working_dir", "readiness": "healthcheck",
	"placement": "deploy", "update": "deploy", "resources": "deploy", "replicas": "deploy", "shmSize": "shm_size", "stopSignal": "stop_signal",
	"stopGracePeriod": "stop_grace_period", "extraHosts": "extra_hosts", "capabilities": "cap_add", "dependsOn": "depends_on",
	"nodePorts": "ports", "hostIPC": "ipc", "hostPID": "pid", "deviceCgroupRules": "device_cgroup_rules", "lan": "networks",
	"egress": warrenKey,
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

package compose

import (
	"context"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

// Outline is Load for commands that run nothing. It reads no file that a service names, and refuses only what docker
// compose would. So its objects cannot be applied: they are all that the files may stand for, by name, and services also
// have their images and placement. Its warnings are those about variables.
func Outline(ctx context.Context, files []manifest.Text, o Options) (*Project, error) {
	files, err := decodeAll(files)
	if err != nil {
		return nil, err
	}
	c := &converter{sources: newSources(files), strict: o.Strict}
	if err := c.read(ctx, files, o, func() error { return nil }); err != nil {
		return nil, err
	}
	c.readTraefikOptions()
	out := &Project{Name: label(c.project.Name), DockerName: c.project.Name, disabled: map[string]bool{}, written: map[string]string{},
		sources: c.sources, files: files, options: o, tree: c.tree, project: c.project}
	for name := range c.project.DisabledServices {
		out.disabled[c.name(name)] = true
	}
	for _, name := range meta.SortedKeys(c.project.Services) {
		in := c.project.Services[name]
		out.written[c.name(name)] = name
		out.Objects = append(out.Objects, (&serviceConverter{converter: c, in: &in}).outline()...)
	}
	out.Objects, out.Builds = firstOfEachKey(out.Objects), c.builds
	out.Warnings = slices.DeleteFunc(c.warnings, func(w manifest.Problem) bool { return w.Path != "" })
	return out, nil
}

// firstOfEachKey drops repetitions. A directory goes before a volume of its name, since nothing deletes a directory.
func firstOfEachKey(all []meta.Object) (distinct []meta.Object) {
	at := map[meta.Key]int{}
	for _, o := range all {
		if i, isRepeated := at[o.Key()]; !isRepeated {
			at[o.Key()], distinct = len(distinct), append(distinct, o)
		} else if composename.OriginOf(o).IsDirectory() {
			distinct[i] = o
		}
	}
	return distinct
}

func (c *serviceConverter) outline() []meta.Object {
	o := meta.New[v1.Service](c.name(c.in.Name))
	c.spec = &o.Spec
	c.spec.Image = c.image()
	c.platform()
	deploy(c.in, c.spec)
	o.Metadata.Annotate(v1.AnnotationPullPolicy, string(c.pullPolicy()))
	all := []meta.Object{o}
	if c.traefik {
		all = append(all, meta.New[v1.Ingress](o.Metadata.Name), meta.New[v1.Ingress](o.Metadata.Name+plainSuffix))
	}
	for _, m := range c.in.Volumes {
		all = append(all, c.outlineMount(m)...)
	}
	for _, use := range c.in.Secrets {
		if f := c.project.Secrets[use.Source]; !f.External {
			all = append(all, meta.New[v1.Secret](truncateName(label(f.Name))))
		}
	}
	for _, use := range c.in.Configs {
		if f := c.project.Configs[use.Source]; !f.External {
			all = append(all, outlineUpload(truncateName(label(f.Name)))...)
		}
	}
	return all
}

func (c *serviceConverter) outlineMount(m types.ServiceVolumeConfig) []meta.Object {
	volume := func(name, source string) meta.Object {
		v := meta.New[v1.Volume](name)
		composename.Origin{Project: c.project.Name, Source: source}.Record(v)
		return v
	}
	near, isInside := c.relative(m.Source)
	switch named := c.project.Volumes[m.Source]; {
	case m.Type == types.VolumeTypeBind && isInside:
		dir := c.scoped("dir-" + near)
		return append(outlineUpload(c.scoped(near)), meta.New[v1.Secret](dir), volume(dir, "./"+near))
	case m.Type != types.VolumeTypeVolume, bool(named.External):
		return nil
	case m.Source == "":
		return []meta.Object{volume(c.scoped(c.in.Name+m.Target), c.in.Name+":"+m.Target)}
	default:
		name := truncateName(label(named.Name))
		if named.DriverOpts["type"] == "tmpfs" {
			return []meta.Object{volume(name, named.Name), meta.New[v1.Secret](truncateName(name + "-seed"))}
		}
		return []meta.Object{volume(name, named.Name)}
	}
}

// outlineUpload returns both kinds that a file can become, since only the file tells which.
func outlineUpload(name string) []meta.Object {
	return []meta.Object{meta.New[v1.Config](name), meta.New[v1.Secret](name)}
}

// Written returns a service of any profile as the files have it, by its name in the cluster.
func (p *Project) Written(service string) (types.ServiceConfig, bool) {
	for name, s := range p.project.AllServices() {
		if composename.Service(p.DockerName, name) == service {
			return s, true
		}
	}
	return types.ServiceConfig{}, false
}

// Environment returns the variables that the files can use.
func (p *Project) Environment() map[string]string { return p.project.Environment }

// Model returns the merged files of an Outline, with only some services and their dependencies if any are named. It has
// nothing that these do not use.
func (p *Project) Model(services []string) (*types.Project, error) {
	selected, err := p.project.WithSelectedServices(services)
	if err != nil {
		return nil, err
	}
	return selected.WithoutUnnecessaryResources(), nil
}

// ResolveFiles puts the content of env_file and label_file into the services of a Model.
func (p *Project) ResolveFiles(model *types.Project) (err error) {
	listen(func() { err = resolveFiles(envTree{p.tree, &budget{}}, model) })
	for name, s := range model.Services {
		s.EnvFiles = nil
		model.Services[name] = s
	}
	return err
}

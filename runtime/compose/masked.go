package compose

import (
	"context"
	"maps"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/tree"
	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// Masked returns the services and the Configs with private content as the Compose files alone tell them: with
// manifest.Mask for each variable that is private, and without env_file. What differs from the real objects has a private
// value. The services have only what their programs read: variables, commands and checks.
func (p *Project) Masked(ctx context.Context, isPrivate func(variable string) bool) (map[meta.Key]meta.Object, error) {
	c, o := &converter{tree: p.tree, project: p.project, sources: p.sources}, p.options
	o.OnInclude, o.OnExtend = nil, nil
	var m model
	var err error
	listen(func() { m, err = c.maskedModel(ctx, p.files, o, isPrivate) }) // it has warned before
	if err != nil {
		return nil, err
	}
	all := map[meta.Key]meta.Object{}
	for name := range p.project.Services {
		s := c.maskedService(name, section(section(m, "services"), name))
		all[s.Key()] = s
	}
	for name, f := range p.project.Configs {
		content, _ := section(section(m, "configs"), name)["content"].(string)
		hasPrivateValues := f.File == "" && !bool(f.External) && content != f.Content
		if hasPrivateValues || p.isPrivateFile(f.File) {
			config := meta.New[v1.Config](truncateName(label(f.Name)))
			all[config.Key()] = config
		}
	}
	return all, nil
}

// isPrivateFile reports whether a file is one that not everybody on this machine may read.
func (p *Project) isPrivateFile(name string) bool {
	if name == "" {
		return false
	}
	info, err := p.tree.Stat(name)
	return err == nil && info.Mode()&0o004 == 0
}

func (c *converter) maskedModel(ctx context.Context, files []manifest.Text, o Options, isPrivate func(string) bool) (model, error) {
	d, err := c.details(files, o)
	if err != nil {
		return nil, err
	}
	d.Environment["COMPOSE_PROJECT_NAME"] = c.project.Name
	x := &includer{Options: o, tree: c.tree, name: c.project.Name, budget: &c.budget}
	x.isPrivate = func(name string) bool { return name != "COMPOSE_PROJECT_NAME" && isPrivate(name) }
	return x.model(ctx, d)
}

// masking returns the option with which the library takes the variables of programFields from masked. Other fields need their
// real values, to stay valid. The library tells the field of a text only to its cast, which it calls right after the substitution.
func masking(plain, masked template.Mapping) func(*loader.Options) {
	return func(l *loader.Options) {
		l.SkipValidation, l.SkipNormalization = true, true
		var written string
		l.Interpolate.Substitute = func(text string, _ template.Mapping) (string, error) {
			written = text
			return template.Substitute(text, plain)
		}
		mask := func(string) (any, error) { return template.Substitute(written, masked) }
		casts := maps.Clone(l.Interpolate.TypeCastMapping)
		for _, field := range programFields {
			casts[tree.Path(field)] = mask
		}
		l.Interpolate.TypeCastMapping = casts
	}
}

// programFields are those that only a task's program reads.
var programFields = []string{"configs.*.content", "services.*.environment.*", "services.*.command", "services.*.command.*",
	"services.*.entrypoint", "services.*.entrypoint.*", "services.*.healthcheck.test", "services.*.healthcheck.test.*",
	"services.*.pre_stop.*.command", "services.*.pre_stop.*.command.*"}

// load calls the library. That takes from the environment of d what a service or a config asks for by name alone, so for
// Masked the masks go there.
func (x *includer) load(ctx context.Context, d types.ConfigDetails, options []func(*loader.Options)) (model, error) {
	if x.isPrivate != nil {
		plain := d
		d.Environment = d.Environment.Clone()
		for name, value := range d.Environment {
			if value != "" && x.isPrivate(name) {
				d.Environment[name] = manifest.Mask
			}
		}
		options = append(options, masking(plain.LookupEnv, d.LookupEnv))
	}
	return loader.LoadModelWithContext(ctx, d, options...)
}

func (c *converter) maskedService(name string, written model) *v1.Service {
	o, in := meta.New[v1.Service](c.name(name)), &types.ServiceConfig{Name: name}
	for _, key := range []string{"environment", "command", "entrypoint", "pre_stop", "healthcheck"} {
		value := written[key]
		if key == "healthcheck" {
			value = model{"test": section(written, key)["test"]}
		}
		_ = loader.Transform(model{key: value}, in) // as when a value closes a quote; all of the field is private then
	}
	s := serviceConverter{converter: c, in: in, spec: &o.Spec}
	s.command()
	s.health(o)
	s.hook()
	o.Spec.Env = s.env()
	return o
}

package loader

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/unfilled"
)

// A value is private if it is not written in a manifest or a Compose file, but comes from an env file or from the caller.
// To find those, the files are read again with masks for them. What differs then has one.

// HideValues moves the private values that only programs read to Secrets, since every viewer can read the other objects.
// Those are variables, commands and the contents of Configs. Values elsewhere decide how tasks are run, and stay.
func (r *Result) HideValues(ctx context.Context, site Site) error {
	masked, err := r.maskedObjects(ctx)
	if err != nil {
		return err
	}
	h := &hiding{Result: r, masked: masked, site: &deployed{Site: site, ctx: ctx, read: r}, secrets: map[meta.Key]*v1.Secret{}}
	if err := h.checkPassedOn(); err != nil {
		return err
	}
	h.hideConfigs()
	for _, d := range r.Documents {
		h.hideWorkload(d.Object)
	}
	if h.site.err != nil {
		return h.site.err
	}
	return h.addSecrets()
}

func (o Options) isPrivate(variable string) bool {
	_, isGiven := o.Values[variable]
	return !isGiven || !o.PublicValues
}

func (l *loader) noteValues(t *text) {
	for name := range t.values {
		l.out.input.hasPrivateValues = l.out.input.hasPrivateValues || l.isPrivate(name)
	}
}

// maskedObjects returns the objects that may have private values, with masks for those.
func (r *Result) maskedObjects(ctx context.Context) (map[meta.Key]meta.Object, error) {
	all, isPrivate := map[meta.Key]meta.Object{}, r.input.options.isPrivate
	if r.input.hasPrivateValues {
		for _, o := range r.Objects() { // of one that masks make invalid, all is private
			if k, known := v1.Kinds.ByName(o.Key().Kind); known {
				all[o.Key()] = k.New()
			}
		}
		again := *r
		again.input.options.masked = isPrivate
		read, err := again.Reload(ctx, slices.Clone)
		if err != nil {
			return nil, err
		}
		for _, o := range read.Objects() {
			all[o.Key()] = o
		}
	}
	for _, p := range r.projects {
		objects, err := p.Masked(ctx, isPrivate)
		if err != nil {
			return nil, fmt.Errorf("project %s: find the values of its variables: %w", p.Name, err)
		}
		for _, o := range p.Objects {
			delete(all, o.Key())
		}
		maps.Copy(all, objects)
	}
	return all, ctx.Err()
}

// hiding is the state of HideValues.
type hiding struct {
	*Result
	masked map[meta.Key]meta.Object
	site   *deployed
	// secrets has the Secret for each workload that gets one, and for each Config that becomes one.
	secrets map[meta.Key]*v1.Secret
}

// newSecret returns the empty Secret for the private values of an object.
func newSecret(of meta.Object) *v1.Secret {
	name, suffix := of.Key().Name, v1.PrivateInfix+strings.ToLower(of.Key().Kind)
	if of.Key().Kind == v1.ServiceKind.Name {
		suffix = v1.PrivateInfix + "env"
	}
	if len(name+suffix) > meta.MaxName {
		sum := sha256.Sum256([]byte(name))
		name = fmt.Sprintf("%s%x", name[:meta.MaxName-len(suffix)-8], sum[:4])
	}
	secret := meta.New[v1.Secret](name + suffix)
	secret.Metadata.Labels = maps.Clone(of.Meta().Labels)
	return secret
}

// hidesValues reports whether a template has been through HideValues, and had private values.
func hidesValues(t *v1.TaskTemplate) bool {
	return slices.ContainsFunc(t.SourceUses(), func(u v1.SourceUse) bool { return v1.HoldsPrivateValues(u.From) })
}

func refersTo(t *v1.TaskTemplate, source meta.Key) bool {
	return slices.ContainsFunc(t.SourceUses(), func(u v1.SourceUse) bool { return u.From == source })
}

func (h *hiding) hideWorkload(o meta.Object) {
	t := v1.TemplateOf(o)
	if t == nil || h.masked[o.Key()] == nil {
		return
	}
	m := &mover{template: t, masked: v1.TemplateOf(h.masked[o.Key()]), secret: newSecret(o)}
	if !m.hasPrivateValues() || h.site.keepsAsItIs(o) {
		return
	}
	m.hasOldNodes = sync.OnceValue(func() bool { return h.site.hasOldNodes(o) })
	m.moveContainers()
	m.moveChecks()
	if len(m.keys) > 0 {
		h.secrets[o.Key()] = m.secret
	}
}

// hideConfigs makes Secrets of the Configs with private values, if only the workloads of the files need them.
func (h *hiding) hideConfigs() {
	for _, o := range h.Objects() {
		config, isConfig := o.(*v1.Config)
		masked, _ := h.masked[o.Key()].(*v1.Config)
		if !isConfig {
			continue
		}
		if masked == nil && !h.isOfCompose(o) {
			h.checkFilled(config)
		}
		if masked == nil || reflect.DeepEqual(config.Spec, masked.Spec) || !h.isOnlyForTasks(config) {
			continue
		}
		secret := newSecret(config)
		for key, text := range config.Spec.Data {
			secret.Spec.Put(key, []byte(text))
		}
		for key, data := range config.Spec.BinaryData {
			secret.Spec.Put(key, data)
		}
		h.secrets[config.Key()] = secret
		for _, user := range h.Objects() {
			if t := v1.TemplateOf(user); t != nil {
				replaceConfig(t, config.Metadata.Name, secret.Metadata.Name)
			}
		}
	}
}

func (r *Result) isOfCompose(o meta.Object) bool {
	return slices.ContainsFunc(r.projects, func(p *compose.Project) bool { return slices.Contains(p.Objects, o) })
}

// checkFilled refuses a Config that was read without values, and would take the place of the Secret that has them. The rule
// against unfilled variables does not see that, since it compares an object with itself.
func (h *hiding) checkFilled(config *v1.Config) {
	uses, secret := unfilled.Find(nil, config), newSecret(config).Key()
	hasSecret := func(o meta.Object) bool { return refersTo(v1.TemplateOf(o), secret) }
	if len(uses) > 0 && slices.ContainsFunc(h.site.list(v1.ServiceKind.Name), hasSecret) {
		uses[0].Before = unfilled.RealValue
		h.site.err = unfilled.Refuse(config.Key(), uses[:1])
	}
}

// isOnlyForTasks reports whether a Secret can take the place of a Config. One that no workload of the files uses is meant
// for others, who know it by its kind and name.
func (h *hiding) isOnlyForTasks(config *v1.Config) (isUsed bool) {
	name := config.Metadata.Name
	values := slices.Collect(maps.Values(config.Spec.Data))
	for _, o := range h.Objects() {
		if needsAsConfig(o, name) {
			return false
		}
		t := v1.TemplateOf(o)
		if t == nil {
			continue
		}
		refers := refersTo(t, config.Key())
		if refers && h.site.keepsAsItIs(o) {
			return false
		}
		isUsed = isUsed || refers
		for v := range t.AllEnv() { // the conversion of Kubernetes copies a ConfigMap into env
			isCopy := v.Value != "" && slices.Contains(values, v.Value)
			isUsed = isUsed || isCopy && !h.site.keepsAsItIs(o)
		}
	}
	return isUsed && !h.site.hasOtherUsers(config.Key())
}

// needsAsConfig reports whether an object uses a Config in a way that no Secret can be used.
func needsAsConfig(o meta.Object, config string) bool {
	if s, ok := o.(*v1.GitSource); ok {
		return slices.Contains(s.Spec.Substitute, config)
	}
	if t := v1.TemplateOf(o); t != nil {
		for m := range t.AllMounts() {
			if m.Config == config && m.Template {
				return true
			}
		}
	}
	return false
}

// addSecrets puts each new Secret before its workload, or in place of its Config.
func (h *hiding) addSecrets() error {
	taken := map[meta.Key]bool{}
	for _, o := range h.Objects() {
		taken[o.Key()] = true
	}
	var docs []manifest.Document
	for _, d := range h.Documents {
		if secret := h.secrets[d.Object.Key()]; secret != nil {
			if taken[secret.Key()] {
				return &manifest.Problems{List: []manifest.Problem{problem(d.File, d.Line,
					"the private values of %s go to %s, which is already in the manifests; rename that", d.Object.Key(), secret.Key())}}
			}
			unfilled.Declare(secret) // they have been filled in
			docs = append(docs, manifest.Document{Object: secret, File: d.File, Line: d.Line})
		}
		if !h.isReplaced(d.Object) {
			docs = append(docs, d)
		}
	}
	h.Documents = docs
	if p := h.Project; p != nil {
		for _, o := range slices.Clone(p.Objects) {
			if secret := h.secrets[o.Key()]; secret != nil {
				p.Objects = append(p.Objects, secret)
			}
		}
		p.Objects = slices.DeleteFunc(p.Objects, h.isReplaced)
	}
	return nil
}

func (h *hiding) isReplaced(o meta.Object) bool {
	return o.Key().Kind == v1.ConfigKind.Name && h.secrets[o.Key()] != nil
}

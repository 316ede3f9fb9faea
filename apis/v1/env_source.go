package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// EnvField is something about a task that is only known on its node.
type EnvField string

// The values of EnvField.
const (
	EnvTaskName     EnvField = "Task.Name"
	EnvTaskHostname EnvField = "Task.Hostname"
	EnvTaskAddress  EnvField = "Task.Address"
	EnvNodeName     EnvField = "Node.Name"
	EnvNodeAddress  EnvField = "Node.Address"
)

var envFieldNames = []string{
	string(EnvTaskName), string(EnvTaskHostname), string(EnvTaskAddress), string(EnvNodeName), string(EnvNodeAddress),
}

// EnvSource is a Secret or Config whose keys become variables. Since 0.2.1.
type EnvSource struct {
	// Secret or Config is its name. Exactly one of them is set.
	Secret string `json:"secret,omitempty"`
	Config string `json:"config,omitempty"`
	// Prefix is put before each key.
	Prefix string `json:"prefix,omitempty"`
	// Optional lets tasks start while it does not exist.
	Optional bool `json:"optional,omitempty"`
}

// Source returns the Secret or Config.
func (s EnvSource) Source() meta.Key {
	key, _ := (&Mount{Secret: s.Secret, Config: s.Config}).Source()
	return key
}

// Source returns the Secret or Config that has the value. ok is false for other variables.
func (v EnvVar) Source() (key meta.Key, ok bool) {
	return (&Mount{Secret: v.Secret, Config: v.Config}).Source()
}

// SourceUse is a place in a template that refers to a Secret or Config.
type SourceUse struct {
	From     meta.Key
	Key      string // "" for all keys
	Optional bool
	Place    string // for messages: the variable PASSWORD
}

// SourceUses returns the references of all containers to Secrets and Configs, except for imageCredentials.
func (t *TaskTemplate) SourceUses() (all []SourceUse) {
	for m := range t.AllMounts() {
		if key, ok := m.Source(); ok {
			all = append(all, SourceUse{key, m.Key, m.Optional, "the mount at " + m.Target()})
		}
		if m.Seed.Secret != "" {
			all = append(all, SourceUse{meta.Key{Kind: "Secret", Name: m.Seed.Secret}, m.Seed.Key, false, "the seed of volume " + m.Volume})
		}
	}
	return append(all, t.envUses()...)
}

func (t *TaskTemplate) envUses() (all []SourceUse) {
	for v := range t.AllEnv() {
		if key, ok := v.Source(); ok {
			all = append(all, SourceUse{key, v.Key, v.Optional, "the variable " + v.Name})
		}
	}
	add := func(sources []EnvSource) {
		for _, s := range sources {
			all = append(all, SourceUse{s.Source(), "", s.Optional, "envFrom"})
		}
	}
	add(t.EnvFrom)
	for c := range t.containers() {
		add(c.EnvFrom)
	}
	return all
}

// Requires reports whether tasks cannot do without a Secret or Config.
func (t *TaskTemplate) Requires(source meta.Key) bool {
	return source == meta.Key{Kind: "Secret", Name: t.ImageCredentials} ||
		slices.ContainsFunc(t.SourceUses(), func(u SourceUse) bool { return u.From == source && !u.Optional })
}

// ExpandEnv replaces each $(NAME) in a text for which lookup has a value, and $$ by $, as Kubernetes does. Values are not expanded again.
func ExpandEnv(text string, lookup func(name string) (string, bool)) string {
	var b strings.Builder
	lastClose := strings.LastIndexByte(text, ')')
	for i := 0; i < len(text); i++ {
		switch rest := text[i:]; {
		case strings.HasPrefix(rest, "$$"):
			b.WriteByte('$')
			i++
		case strings.HasPrefix(rest, "$(") && i < lastClose:
			end := strings.IndexByte(rest, ')')
			value, ok := lookup(rest[2:end])
			if !ok {
				value = rest[:end+1]
			}
			b.WriteString(value)
			i += end
		default:
			b.WriteByte(text[i])
		}
	}
	return b.String()
}

// checkSource checks that a variable has its value from one place.
func (v EnvVar) checkSource(p *meta.Problems, at string) {
	from, referred := v.Source()
	kind := strings.ToLower(from.Kind)
	switch {
	case v.Field != "" && (referred || v.Value != "" || v.Key != ""):
		p.Add(at+".field", "of %s is given along with a value, secret or config; write one of them", v.Name)
	case v.Field != "" && !slices.Contains(envFieldNames, string(v.Field)):
		p.Add(at+".field", "%s", notAllowed(string(v.Field), envFieldNames))
	case !referred && v.Key != "":
		p.Add(at+".secret", "of %s is missing: the name of the Secret that has the key %s", v.Name, v.Key)
	case !referred && v.Optional:
		p.Add(at+".optional", "only has an effect with secret and config; leave it out")
	case !referred:
	case v.Secret != "" && v.Config != "":
		p.Add(at+".config", "of %s is given along with a secret; write one of them", v.Name)
	case v.Value != "":
		p.Add(at+".value", "of %s is given along with a %s; write one of them", v.Name, kind)
	case v.Key == "":
		p.Add(at+".key", "of %s is missing: which value of %s %s it is", v.Name, kind, from.Name)
	default:
		if why := meta.CheckName(from.Name); why != "" {
			p.Add(at+"."+kind, "%s", why)
		}
		checkDataKey(p, at+".key", v.Key)
	}
}

func validateEnvFrom(p *meta.Problems, at string, all []EnvSource) {
	if len(all) > MaxMounts {
		p.Add(at, "has %d entries; at most %d are allowed", len(all), MaxMounts)
	}
	for i, s := range all {
		here, from := at+index(i), s.Source()
		if (s.Secret == "") == (s.Config == "") {
			p.Add(here, "needs exactly one of secret and config")
		} else if why := meta.CheckName(from.Name); why != "" {
			p.Add(here+"."+strings.ToLower(from.Kind), "%s", why)
		}
		if s.Prefix != "" && !envName().MatchString(s.Prefix) {
			p.Add(here+".prefix", "%q cannot begin a variable name; use letters, digits and '_', not beginning with a digit", s.Prefix)
		}
	}
}

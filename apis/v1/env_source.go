package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// EnvField is a property of a task that is only known on its node.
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

// EnvSource is a Secret or Config whose keys become variables, or the source of a single variable.
type EnvSource struct {
	// Name is the name of a single variable to set. It requires Key or Field.
	Name string `json:"name,omitempty" project:"confined"`
	// Secret is the name of a Secret to read. Exactly one of Secret, Config and Field must be set.
	Secret string `json:"secret,omitempty"`
	// Config is the name of a Config to read.
	Config string `json:"config,omitempty"`
	// Key is the key that holds the value of the single variable. Default: each key becomes a variable.
	Key string `json:"key,omitempty" project:"confined"`
	// Field takes the value from the task or its node.
	Field EnvField `json:"field,omitempty" project:"confined"`
	// Prefix is prepended to each key to form the name of its variable.
	Prefix string `json:"prefix,omitempty" project:"confined"`
	// Optional lets tasks start without the variables while the object or its key does not exist.
	Optional bool `json:"optional,omitempty" project:"confined"`
}

// Source returns the Secret or Config. ok is false for a field.
func (s EnvSource) Source() (key meta.Key, ok bool) {
	return (&Mount{Secret: s.Secret, Config: s.Config}).Source()
}

// SourceUse is a place in a template that refers to a Secret or Config.
type SourceUse struct {
	From     meta.Key
	Key      string // "" for all keys
	Optional bool
	Place    string // for messages about Key: the variable PASSWORD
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
		if v.Secret != "" {
			all = append(all, SourceUse{meta.Key{Kind: "Secret", Name: v.Secret}, v.Key, false, "the variable " + v.Name})
		}
	}
	add := func(sources []EnvSource) {
		for _, s := range sources {
			if key, ok := s.Source(); ok {
				all = append(all, SourceUse{key, s.Key, s.Optional, "the variable " + s.Name})
			}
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

func validateEnvFrom(p *meta.Problems, at string, all []EnvSource) {
	if len(all) > MaxArgs {
		p.Add(at, "has %d entries; at most %d are allowed", len(all), MaxArgs)
	}
	for i, s := range all {
		s.validate(p, at+index(i))
	}
}

func (s EnvSource) validate(p *meta.Problems, at string) {
	from, referred := s.Source()
	switch single := s.Key != "" || s.Field != ""; {
	case referred == (s.Field != "") || s.Secret != "" && s.Config != "":
		p.Add(at, "needs exactly one of secret, config and field")
	case s.Field != "" && (s.Key != "" || s.Optional):
		p.Add(at, "has key or optional, which only have an effect with secret and config; leave them out")
	case s.Field != "" && !slices.Contains(envFieldNames, string(s.Field)):
		p.Add(at+".field", "%s", notAllowed(string(s.Field), envFieldNames))
	case referred && meta.CheckName(from.Name) != "":
		p.Add(at+"."+strings.ToLower(from.Kind), "%s", meta.CheckName(from.Name))
	case single != (s.Name != "") || single && s.Prefix != "":
		p.Add(at, "needs a name along with key or field, or else only an optional prefix")
	case s.Name+s.Prefix != "" && !envName().MatchString(s.Name+s.Prefix):
		p.Add(at, invalidEnvName, s.Name+s.Prefix)
	case s.Key != "":
		checkDataKey(p, at+".key", s.Key)
	}
}

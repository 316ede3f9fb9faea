package loader

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// container has the fields of one container of a template that its program reads.
type container struct {
	name          string // "" for the first
	env           *v1.Env
	envFrom       []v1.EnvSource
	command, args *[]string
	expands       *bool
}

// program returns the word that may name the program, or nil.
func (c container) program() *string {
	switch {
	case len(*c.command) > 0:
		return &(*c.command)[0]
	case len(*c.args) > 0 && !strings.HasPrefix((*c.args)[0], "-"):
		return &(*c.args)[0]
	}
	return nil
}

func containersOf(t *v1.TaskTemplate) []container {
	all := []container{{"", &t.Env, t.EnvFrom, &t.Command, &t.Args, &t.ExpandEnv}}
	for _, list := range [][]v1.Container{t.InitContainers, t.Sidecars} {
		for i := range list {
			c := &list[i]
			all = append(all, container{c.Name, &c.Env, c.EnvFrom, &c.Command, &c.Args, &c.ExpandEnv})
		}
	}
	return all
}

// mover moves the private values of a template to a Secret.
type mover struct {
	template, masked *v1.TaskTemplate
	secret           *v1.Secret
	keys             map[string]bool
	parts            int // that have got a variable of their own
	// hasOldNodes reports whether a node may not fill in the words of a check, nor the name of a program.
	hasOldNodes func() bool
}

// setByNode are the variables that a node needs in order to start a program, and sets itself unless it sees them.
var setByNode = []string{"PATH", "HOME", "TERM"}

// HideVariables moves some variables of a workload to a Secret, and returns that. It returns nil if none has a value.
func HideVariables(o meta.Object, names []string) *v1.Secret {
	m := &mover{template: v1.TemplateOf(o), masked: v1.TemplateOf(o.Clone()), secret: newSecret(o)}
	m.masked.Env = slices.DeleteFunc(m.masked.Env, func(v v1.EnvVar) bool { return slices.Contains(names, v.Name) })
	if m.moveContainers(); len(m.keys) == 0 {
		return nil
	}
	return m.secret
}

// private returns what is private in a container: variables by their index, and words.
func (m *mover) private(c container) (variables []int, words []*string) {
	masked := containersOf(&v1.TaskTemplate{})[0]
	for _, other := range containersOf(m.masked) {
		if other.name == c.name {
			masked = other
		}
	}
	written := map[string]string{}
	for _, v := range *masked.env {
		written[v.Name] = v.Value
	}
	for i, v := range *c.env {
		if v.Value != "" && v.Value != written[v.Name] && !slices.Contains(setByNode, v.Name) {
			variables = append(variables, i)
		}
	}
	return variables, append(privateWords(*c.command, *masked.command), privateWords(*c.args, *masked.args)...)
}

func privateWords(words, masked []string) (private []*string) {
	for i, word := range words {
		candidates := masked // a value with spaces has become several words
		if len(words) == len(masked) {
			candidates = masked[i : i+1]
		}
		if word != "" && !slices.Contains(candidates, word) {
			private = append(private, &words[i])
		}
	}
	return private
}

func (m *mover) privateWordsOfChecks() (words []*string) {
	masked := m.masked.ExecChecks()
	for i, check := range m.template.ExecChecks() {
		if check != nil {
			words = append(words, privateWords(check.Command, cmp.Or(masked[i], &v1.ExecCheck{}).Command)...)
		}
	}
	return words
}

func (m *mover) hasPrivateValues() bool {
	return slices.ContainsFunc(containersOf(m.template), func(c container) bool {
		variables, words := m.private(c)
		return len(variables)+len(words) > 0
	}) || len(m.privateWordsOfChecks()) > 0
}

func (m *mover) moveContainers() {
	for _, c := range containersOf(m.template) {
		*c.env, *c.command, *c.args = slices.Clone(*c.env), slices.Clone(*c.command), slices.Clone(*c.args) // others may share them
		variables, words := m.private(c)
		words = slices.DeleteFunc(words, func(word *string) bool { return word == c.program() && m.hasOldNodes() })
		hasTemplate := func(i int) bool { return m.hasTemplate((*c.env)[i].Value) }
		if !*c.expands && (len(words) > 0 || slices.ContainsFunc(variables, hasTemplate)) {
			c.startExpanding()
		}
		var added v1.Env
		for _, i := range variables {
			v := &(*c.env)[i]
			if *c.expands && len(m.filledByNode(v.Value, true)) > 0 {
				v.Value = m.moveParts(v.Value, true, &added)
			} else if *c.expands {
				*v = m.move(c.name, v.Name, unescaped(v.Value))
			} else {
				*v = m.move(c.name, v.Name, v.Value)
			}
		}
		for _, word := range words {
			*word = m.moveParts(*word, false, &added)
		}
		*c.env = append(added, *c.env...) // a variable can refer only to earlier ones
	}
}

func (m *mover) moveChecks() {
	if len(m.privateWordsOfChecks()) == 0 || m.hasOldNodes() {
		return
	}
	for _, check := range m.template.ExecChecks() {
		if check != nil {
			check.Command = slices.Clone(check.Command)
		}
	}
	for _, word := range m.privateWordsOfChecks() {
		*word = m.movePart(*word, &m.template.Env)
	}
}

// startExpanding has the node expand $(NAME) in a container, without a change to what it has so far.
func (c container) startExpanding() {
	escape := func(text *string) { *text = strings.ReplaceAll(*text, "$", "$$") }
	for i := range *c.env {
		escape(&(*c.env)[i].Value)
	}
	for _, words := range [][]string{*c.command, *c.args} {
		for i := range words {
			escape(&words[i])
		}
	}
	*c.expands = true
}

func unescaped(text string) string {
	return v1.ExpandEnv(text, func(string) (string, bool) { return "", false })
}

func (m *mover) hasTemplate(value string) bool {
	if !m.template.EnvTemplates {
		return false
	}
	rest, _ := v1.ExpandNodeLabels(v1.ExpandTemplates(value, func(string) string { return "" }), nil)
	return rest != value
}

var referenceOrTemplate = meta.Pattern(`\$\$|\$\([\w.-]+\)|\{\{[^{}]*\}\}`)

// filledByNode returns where a text has references and templates. A node replaces neither in the values of a Secret.
func (m *mover) filledByNode(text string, isVariable bool) [][]int {
	return slices.DeleteFunc(referenceOrTemplate().FindAllStringIndex(text, -1), func(at []int) bool {
		found := text[at[0]:at[1]]
		return !strings.HasPrefix(found, "$(") && (!isVariable || !m.hasTemplate(found))
	})
}

// moveParts returns a text that expands as before, and has nothing but references and templates.
func (m *mover) moveParts(text string, isVariable bool, added *v1.Env) string {
	var out strings.Builder
	from := 0
	for _, at := range append(m.filledByNode(text, isVariable), []int{len(text), len(text)}) {
		if at[0] > from {
			out.WriteString(m.movePart(unescaped(text[from:at[0]]), added))
		}
		out.WriteString(text[at[0]:at[1]])
		from = at[1]
	}
	return out.String()
}

// movePart adds a variable with a text, and returns the reference to it.
func (m *mover) movePart(text string, added *v1.Env) string {
	m.parts++
	name := v1.PrivateVariable(m.parts)
	*added = append(*added, m.move("", name, text))
	return "$(" + name + ")"
}

var notInKeys = meta.Pattern(`[^\w.-]|^\.`)

// move puts a value into the Secret, and returns the variable that has it from there.
func (m *mover) move(container, name, value string) v1.EnvVar {
	const longest = 200
	key := notInKeys().ReplaceAllString(strings.TrimPrefix(container+"."+name, "."), "_")
	for key = cmp.Or(key[:min(len(key), longest)], "_"); m.keys[key]; {
		key += "_"
	}
	meta.SetEntry(&m.keys, key, true)
	m.secret.Spec.Put(key, []byte(value))
	return v1.EnvVar{Name: name, Secret: m.secret.Metadata.Name, Key: key}
}

// replaceConfig makes a template use a Secret in place of a Config, with files that the same users can read.
func replaceConfig(t *v1.TaskTemplate, config, secret string) {
	for m := range t.AllMounts() {
		if m.Config == config {
			m.Path, m.Mode = m.Target(), cmp.Or(m.Mode, "0444")
			m.Config, m.Secret = "", secret
		}
	}
	for _, c := range containersOf(t) {
		for i := range c.envFrom {
			if from := &c.envFrom[i]; from.Config == config {
				from.Config, from.Secret = "", secret
			}
		}
	}
}

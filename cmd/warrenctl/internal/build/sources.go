package build

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/compose"
)

// source is an image that a build starts from, or takes files from.
type source struct {
	// name is what the Dockerfile calls it, which is the image unless an additional context has that name.
	name, image string
	// choosesPlatform is set for FROM --platform.
	choosesPlatform bool
}

// valuesOf returns the values of a flag, in order.
func valuesOf(flags []string, name string) (values []string) {
	for _, flag := range flags {
		if value, ok := strings.CutPrefix(flag, "--"+name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

// assignments returns the values NAME=VALUE of a flag. The last one for a name counts.
func assignments(flags []string, flag string) map[string]string {
	all := map[string]string{}
	for _, text := range valuesOf(flags, flag) {
		if name, value, ok := strings.Cut(text, "="); ok {
			all[name] = value
		}
	}
	return all
}

// dockerfileOf returns "" for a file that is not on this machine, or that the builder is going to complain about.
func dockerfileOf(b compose.Build) string {
	files := valuesOf(b.Flags, "file")
	if b.Inline != "" || len(files) == 0 || !filepath.IsAbs(files[0]) {
		return b.Inline
	}
	text, _ := os.ReadFile(files[0])
	return string(text)
}

// sourcesOf returns the images that a build names, apart from its Bases.
func sourcesOf(b compose.Build) (all []source) {
	contexts := assignments(b.Flags, "build-context")
	for _, s := range readSources(dockerfileOf(b), assignments(b.Flags, "build-arg")) {
		if _, isContext := contexts[s.name]; !isContext && b.Bases[s.name] == "" {
			all = append(all, s)
		}
	}
	for _, name := range meta.SortedKeys(contexts) {
		if image, ok := strings.CutPrefix(contexts[name], "docker-image://"); ok {
			all = append(all, source{name: name, image: image})
		}
	}
	return all
}

var continuation = meta.Pattern(`\\[ \t]*\r?\n`)

// readSources finds the images after FROM, COPY --from and RUN --mount. It leaves out those with a variable that only the
// builder knows.
func readSources(dockerfile string, args map[string]string) []source {
	r := &dockerfileReader{args: args, globals: map[string]string{}, stages: []string{"scratch"}}
	for line := range strings.Lines(continuation().ReplaceAllString(dockerfile, " ")) {
		if words := strings.Fields(line); len(words) > 1 {
			r.instruction(strings.ToUpper(words[0]), words[1:])
		}
	}
	return r.found
}

type dockerfileReader struct {
	args, globals map[string]string
	stages        []string // their names, in lower case
	isInStage     bool
	found         []source
}

func (r *dockerfileReader) instruction(verb string, words []string) {
	flags := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return !strings.HasPrefix(word, "--") })
	switch {
	case verb == "ARG" && !r.isInStage:
		for _, word := range words {
			r.declare(word)
		}
	case verb == "FROM" && len(words) > len(flags):
		rest := words[len(flags):]
		r.add(rest[0], len(valuesOf(flags, "platform")) > 0)
		if r.isInStage = true; len(rest) == 3 {
			r.stages = append(r.stages, strings.ToLower(rest[2]))
		}
	case verb == "COPY":
		for _, from := range valuesOf(flags, "from") {
			r.add(from, false)
		}
	case verb == "RUN":
		for option := range strings.SplitSeq(strings.Join(valuesOf(flags, "mount"), ","), ",") {
			if from, ok := strings.CutPrefix(option, "from="); ok {
				r.add(from, false)
			}
		}
	}
}

func (r *dockerfileReader) declare(assignment string) {
	name, preset, hasPreset := strings.Cut(assignment, "=")
	if value, isGiven := r.args[name]; isGiven {
		r.globals[name] = value
	} else if value, isKnown := r.expand(preset); isKnown && hasPreset {
		r.globals[name] = value
	}
}

func (r *dockerfileReader) expand(text string) (_ string, isKnown bool) {
	isKnown = true
	text = os.Expand(strings.Trim(text, `"'`), func(variable string) string {
		name, fallback, hasFallback := strings.Cut(variable, ":-")
		value, ok := r.globals[name]
		hasValue := ok || hasFallback
		isKnown = isKnown && hasValue && !strings.Contains(fallback, "$")
		return cmp.Or(value, fallback)
	})
	return text, isKnown
}

func (r *dockerfileReader) add(text string, choosesPlatform bool) {
	name, isKnown := r.expand(text)
	isStage := slices.Contains(r.stages, strings.ToLower(name)) || strings.Trim(name, "0123456789") == ""
	if s := (source{name: name, image: name, choosesPlatform: choosesPlatform}); isKnown && !isStage && !slices.Contains(r.found, s) {
		r.found = append(r.found, s)
	}
}

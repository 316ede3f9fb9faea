package sources

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func environment(t v1.TaskTemplate) (*Environment, error) {
	s := Store{Node: "n1", Decrypt: func(from host.Source) (map[string][]byte, error) {
		if from.Kind == "Secret" {
			return map[string][]byte{"P": []byte("hunter2")}, nil
		}
		return map[string][]byte{"L": []byte("$(P)")}, nil
	}}
	sources := []host.Source{{Source: v1.Source{Kind: "Secret", Name: "db"}}, {Source: v1.Source{Kind: "Config", Name: "app"}}}
	return s.Environment(host.Task{Name: "db-2-5", Slot: 2, Template: t, Sources: sources}, host.Attachment{})
}

// Nothing that has a part of a Secret stays in the template, from which the specification of the container is made.
func TestEnvironment(t *testing.T) {
	e, err := environment(v1.TaskTemplate{ExpandEnv: true, Hostname: "db", HostnameOrdinal: true,
		Command: []string{"run", "$(H)"}, Args: []string{"$(V)", "$(L)"},
		EnvFrom: []v1.EnvSource{{Secret: "db"}, {Config: "app"}, {Config: "none", Optional: true}, {Name: "H", Field: v1.EnvTaskHostname},
			{Name: "P", Secret: "db", Key: "missing", Optional: true}},
		Env: v1.Env{{Name: "U", Value: "a:$(P)$(V)"}, {Name: "V", Value: "$(U)!"}}})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"P=hunter2", "U=a:hunter2$(V)", "V=a:hunter2$(V)!"}; !slices.Equal(e.variables, want) {
		t.Errorf("init adds %q, want %q", e.variables, want)
	}
	if want := []string{"run", "db-1", "a:hunter2$(V)!", "$(P)"}; !slices.Equal(e.arguments, want) {
		t.Errorf("init passes %q, want %q", e.arguments, want)
	}
	if text := fmt.Sprint(e.Template); strings.Contains(text, "hunter2") {
		t.Errorf("the template has the secret: %s", text)
	}
}

func TestReferencesStayWithoutExpandEnv(t *testing.T) {
	e, err := environment(v1.TaskTemplate{Args: []string{"$(A)"}, Env: v1.Env{{Name: "A", Value: "$$"}}})
	if err != nil || e.Template.Args[0] != "$(A)" || e.Template.Env[0].Value != "$$" {
		t.Errorf("%+v, %v", e, err)
	}
}

func TestExpansionIsLimited(t *testing.T) {
	env := v1.Env{{Name: "V0", Secret: "db", Key: "P"}}
	for i := 1; i < 60; i++ {
		env = append(env, v1.EnvVar{Name: fmt.Sprint("V", i), Value: fmt.Sprintf("$(V%d)$(V%[1]d)", i-1)})
	}
	_, err := environment(v1.TaskTemplate{ExpandEnv: true, Env: env})
	if !errors.Is(err, errInvalid) || strings.Contains(err.Error(), "hunter2") {
		t.Error(err)
	}
}

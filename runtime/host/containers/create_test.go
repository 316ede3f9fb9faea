package containers

import (
	"errors"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestTemplates(t *testing.T) {
	const text = "{{.Service.Name}} {{ .Task.Slot }} {{.Task.Name}} {{.Task.ID}} {{.Node.Platform.OS}} {{.Own}}"
	for _, c := range []struct {
		slot    int
		enabled bool
		want    string
	}{
		{2, true, "web 2 web-2-5 7 linux {{.Own}}"},
		{0, true, "web n1 web-2-5 7 linux {{.Own}}"},
		{2, false, text},
	} {
		env := v1.Env{{Name: "A", Value: text}}
		task := host.Task{Name: "web-2-5_proxy", Within: "web-2-5", UID: 7, Service: "web", Slot: c.slot,
			Template: v1.TaskTemplate{Env: env, EnvTemplates: c.enabled}}
		if err := expandTemplates(&task, "n1"); err != nil || task.Template.Env[0].Value != c.want {
			t.Errorf("got %v, %v; want %s", task.Template.Env, err, c.want)
		}
		if env[0].Value != text {
			t.Error("the desired state was changed")
		}
	}
}

func TestHostnameBecomesTooLong(t *testing.T) {
	task := host.Task{Template: v1.TaskTemplate{Hostname: "db-{{.Node.Name}}"}}
	if err := expandTemplates(&task, strings.Repeat("n", 62)); !errors.Is(err, errInvalid) {
		t.Error(err)
	}
}

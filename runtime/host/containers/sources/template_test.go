package sources

import (
	"strings"
	"testing"

	"warren.io/warren/runtime/host"
)

func TestConfigTemplates(t *testing.T) {
	task := host.Task{Name: "web-2-1", Service: "web", Slot: 2}
	for text, want := range map[string]string{
		"":      "",
		"plain": "plain",
		"{{ .Node.Name }}/{{.Task.Name}}-{{ .Task.Slot}} of {{\t.Service.Name }}\n": "n1/web-2-1-2 of web\n",
		"{ {{.Task.Slot}} }": "{ 2 }",
		"a\n{{ .Node.IP }}":  "line 2: unknown variable {{ .Node.IP }}; the variables are .Node.Name, .Service.Name, .Task.Name, .Task.Slot",
		"{{ len .Task }}":    "line 1: unknown variable {{ len .Task }}",
		"{{}}":               "line 1: unknown variable {{  }}",
		"{{ .Task.Slot\n}}":  "line 1: {{ has no closing }}",
	} {
		got, err := expandTemplate([]byte(text), task, "n1")
		if err != nil {
			got = []byte(err.Error())
		}
		if s := string(got); s != want && (err == nil || !strings.HasPrefix(s, want)) {
			t.Errorf("%q becomes %q, want %q", text, s, want)
		}
	}
}

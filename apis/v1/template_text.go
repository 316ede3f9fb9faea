package v1

import (
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// templateFields are those of Docker Swarm, and Node.Name.
var templateFields = []string{
	"Node.Hostname", "Node.Name", "Node.ID", "Node.Platform.Architecture", "Node.Platform.OS",
	"Service.Name", "Service.ID", "Task.Name", "Task.ID", "Task.Slot",
}

var templateForm = meta.Pattern(`\{\{\s*\.[A-Za-z.]+\s*\}\}`)

// ExpandTemplates replaces each template in a text, such as {{.Task.Slot}}, by value("Task.Slot").
// Other text in braces stays as it is, since programs have templates of their own.
func ExpandTemplates(text string, value func(name string) string) string {
	if !strings.Contains(text, "{{") {
		return text
	}
	return templateForm().ReplaceAllStringFunc(text, func(written string) string {
		name := strings.TrimPrefix(strings.TrimSpace(strings.Trim(written, "{}")), ".")
		if !slices.Contains(templateFields, name) {
			return written
		}
		return value(name)
	})
}

// shortestHostname returns the host name with one letter for each template.
func (t *TaskTemplate) shortestHostname() string {
	return ExpandTemplates(t.Hostname, func(string) string { return "x" })
}

func (t *TaskTemplate) checkHostname(p *meta.Problems, at string) {
	switch name := t.shortestHostname(); {
	case name == "":
	case strings.Contains(name, "{{"):
		p.Add(at, "%q has an unknown template; use {{.%s}}", t.Hostname, strings.Join(templateFields, "}}, {{."))
	case len(name) > maxHostname || !hostnameForm().MatchString(name):
		p.Add(at, "%q is not a valid host name; use up to %d letters, digits, '-', '_' and '.'", t.Hostname, maxHostname)
	}
}

package get

import (
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func formatEnvSource(s v1.EnvSource) string {
	from := string(s.Field)
	if key, ok := s.Source(); ok {
		from = ctl.RefName(key.Kind, key.Name)
	}
	return ctl.When(s.Name != "", s.Name+" of ") + from + ctl.When(s.Optional, " (optional)")
}

// formatIdentity describes what a template says about its user, apart from the name.
func formatIdentity(t *v1.TaskTemplate) string {
	var parts []string
	if t.RunAsNonRoot {
		parts = append(parts, "never root")
	}
	if t.RunAsGroup != nil {
		parts = append(parts, fmt.Sprintf("group %d", *t.RunAsGroup))
	}
	if t.FSGroup != nil {
		parts = append(parts, fmt.Sprintf("volumes of group %d", *t.FSGroup))
	}
	return strings.Join(parts, ", ")
}

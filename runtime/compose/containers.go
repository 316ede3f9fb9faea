package compose

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
)

// describeContainers keeps what the verbs of compose need to select a service, and the Docker socket to name its tasks and
// list their ports as Docker does.
func (c *serviceConverter) describeContainers(o *v1.Service) {
	m := &o.Metadata
	m.Annotate(composename.AnnotationContainerName, c.in.ContainerName)
	m.Annotate(composename.AnnotationExpose, strings.Join(c.in.Expose, " "))
	m.Annotate(composename.AnnotationProfiles, strings.Join(c.in.Profiles, " "))
	composename.Origin{Project: c.project.Name}.Record(o)
	if m.Name != label(c.project.Name)+"-"+c.in.Name {
		m.Annotate(composename.ServiceLabel, c.in.Name)
	}
}

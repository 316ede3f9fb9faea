// Package composename turns the names in Compose files, which are local to a project, into names in the cluster.
// The converter gives these names, and warrenctl finds objects by them.
package composename

import (
	"crypto/sha256"
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// Service returns the name of a project's service. Where the two names are too long together, each keeps half of the
// room, and what the other leaves.
func Service(project, service string) string {
	const room = v1.MaxServiceName - 1
	project = Label(project)
	service = Shorten(Label(service), max(room/2, room-len(project)))
	return Shorten(project, room-len(service)) + "-" + service
}

// Label converts a name of Compose, which may contain '_' and capitals.
func Label(name string) string {
	fit := func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}
	return strings.Trim(strings.Map(fit, strings.ToLower(name)), "-")
}

// ProfilesOf returns what stands for all profiles of a service in a list of profiles. No real profile has a '/'.
func ProfilesOf(service string) string { return "service/" + Label(service) }

// hashRoom is what the hash at the end of a shortened name takes, with its '-'.
const hashRoom = 9

// Shorten replaces the end of a name that is too long by a hash. Volumes have such names, so the result must never change.
func Shorten(name string, most int) string {
	if len(name) <= most {
		return name
	}
	return fmt.Sprintf("%s-%x", strings.Trim(name[:most-hashRoom], "-"), sha256.Sum256([]byte(name)))[:most]
}

// What a service keeps of its Compose file for the Docker socket alone.
const (
	// AnnotationContainerName is container_name.
	AnnotationContainerName = "compose.warren.io/container-name"
	// AnnotationExpose has the ports in expose, separated by spaces.
	AnnotationExpose = "compose.warren.io/expose"
	// ProjectLabel and ServiceLabel are labels of Docker's containers. Services and volumes have the first as an
	// annotation, see Origin. A service has the second only if its own name does not tell it.
	ProjectLabel, ServiceLabel = "com.docker.compose.project", "com.docker.compose.service"
)

// NoStartPeriod is the annotation images.warren.io/healthcheck of a service whose own check has no start_period. Its
// template has the default of a manifest, which cannot change without replacing its tasks.
const NoStartPeriod = `{"startPeriod":"0s"}`

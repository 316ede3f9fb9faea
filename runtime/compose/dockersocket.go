package compose

import (
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// dockerSockets are the sockets of container engines.
var dockerSockets = []string{"/var/run/docker.sock", "/run/docker.sock", "/run/podman/podman.sock"}

func isDockerSocket(m types.ServiceVolumeConfig) bool {
	return m.Type == types.VolumeTypeBind && slices.Contains(dockerSockets, path.Clean(m.Source))
}

// dockerWriters are parts of the names of images that change containers through the socket, with what Warren has for them.
var dockerWriters = []struct{ names, instead string }{
	{"watchtower ouroboros", "for updates, see warrenctl help gitops"},
	{"autoheal deunhealth", "to restart an unhealthy task, see liveness in warrenctl help fields"},
	{"ofelia chadburn swarm-cronjob deck-chores", "for scheduled commands, see warrenctl help jobs"},
	{"portainer dockge yacht komodo-periphery", "for a page that manages services, see warrenctl help ui"},
	{"docker-volume-backup", "for backups, see warrenctl help backup"},
	{"sablier all-in-one acme-companion nginx-proxy-companion docker-gc gitlab-runner act_runner act-runner github-runner " +
		"actions-runner drone-runner woodpecker-agent jenkins", "run it on a machine with Docker"},
}

// dockerSocket converts the mount of an engine's socket.
func (c *serviceConverter) dockerSocket(here []string, target string) {
	if c.spec.DockerSocket != "" {
		c.refuse(here, "a task has only one Docker socket, and this one has it at %s", c.spec.DockerSocket)
		return
	}
	c.spec.DockerSocket = target
	image, _, _ := strings.Cut(v1.ImageName(c.spec.Image), "@")
	if tag := strings.LastIndexByte(image, ':'); tag > strings.LastIndexByte(image, '/') {
		image = image[:tag]
	}
	if c.traefik && path.Base(image) == "traefik" {
		c.warn(here, "Traefik does not see the labels that become Ingresses; remove either this service or traefik from %s", warrenKey)
	}
	for _, w := range dockerWriters {
		if slices.ContainsFunc(strings.Fields(w.names), func(name string) bool { return strings.Contains(image, name) }) {
			c.warn(here, "is read-only, so %s cannot start, stop, enter or change containers; %s", image, w.instead)
			return
		}
	}
}

// dockerLabels keeps the labels of a service for the Docker socket. Those that can be annotations are.
func (c *serviceConverter) dockerLabels(o *v1.Service, labels types.Labels) {
	for key, value := range labels {
		if isAnnotationName(key) && value != "" {
			o.Metadata.Annotate(key, value)
		} else {
			meta.SetEntry(&o.Spec.DockerLabels, key, value)
		}
	}
}

func isAnnotationName(name string) bool {
	var wrong meta.Problems
	meta.CheckLabels(&wrong, "", map[string]string{name: ""})
	return wrong.Err() == nil
}

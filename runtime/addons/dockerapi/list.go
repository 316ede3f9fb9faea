package dockerapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

func (a *API) list(w *response, req *http.Request) error {
	limit, err := strconv.Atoi(cmp.Or(req.FormValue("limit"), "0"))
	if err != nil {
		return rpc.Invalid("limit: %q is not a number", req.FormValue("limit"))
	}
	seen, err := a.readAll(req.Context())
	if err != nil {
		return err
	}
	all := seen.replicas()
	wanted, err := parseFilters(req, containerFilters(all))
	if err != nil {
		return err
	}
	withStopped := flag(req, "all") || limit > 0 || wanted["status"] != nil
	out := []container.Summary{}
	for _, r := range all {
		hasRoom := limit <= 0 || len(out) < limit
		if hasRoom && (withStopped || r.isUp()) && wanted.match(r) {
			out = append(out, r.summary())
		}
	}
	a.limits.remember(connectionOf(req), seen)
	return writeJSON(w, out)
}

func containerFilters(all []replica) map[string]filter[replica] {
	relativeTo := func(order int) filter[replica] {
		return func(ref string) (func(replica) bool, error) {
			other, err := pick(all, ref)
			return func(r replica) bool { return byAge(r.task, other.task) == order }, err
		}
	}
	return map[string]filter[replica]{
		"id":     where(func(r replica, id string) bool { return strings.HasPrefix(r.id, id) }),
		"name":   matching(func(r replica) []string { return []string{r.containerName, "/" + r.containerName} }),
		"label":  where(func(r replica, label string) bool { return hasLabel(r.allLabels(), label) }),
		"status": oneOf(func(r replica) container.ContainerState { return r.state }, container.ValidateContainerState),
		"health": oneOf(func(r replica) container.HealthStatus { return cmp.Or(r.health(), container.NoHealthcheck) },
			container.ValidateHealthStatus),
		"exited": where(func(r replica, code string) bool {
			return r.state == container.StateExited && strconv.Itoa(r.exitCode) == code
		}),
		"ancestor": where(func(r replica, image string) bool {
			return v1.NamesImage(r.object, image) || v1.ImageName(r.image) == v1.ImageName(image) || r.imageID() == image
		}),
		"network": where(func(r replica, ref string) bool {
			return slices.ContainsFunc(r.networks, func(name string) bool { return isNetwork(name, ref) })
		}),
		"volume": where(func(r replica, ref string) bool {
			return slices.ContainsFunc(r.mounts(), func(m container.MountPoint) bool {
				return ref == m.Destination || ref == cmp.Or(m.Name, m.Source)
			})
		}),
		"expose":     withPort(func(p container.PortSummary) uint16 { return p.PrivatePort }),
		"publish":    withPort(func(p container.PortSummary) uint16 { return p.PublicPort }),
		"is-task":    whether(func(replica) bool { return false }), // of Swarm
		"annotation": where(matchNone[replica]),
		"isolation":  where(func(replica, string) bool { return true }), // only Windows has several
		"before":     relativeTo(-1), "since": relativeTo(1),
	}
}

func withPort(number func(container.PortSummary) uint16) filter[replica] {
	return func(text string) (func(replica) bool, error) {
		ports, err := network.ParsePortRange(text)
		isWanted := func(p container.PortSummary) bool {
			return p.Type == string(ports.Proto()) && ports.Start() <= number(p) && number(p) <= ports.End()
		}
		return func(r replica) bool { return slices.ContainsFunc(r.portSummaries(), isWanted) }, err
	}
}

func (r replica) summary() container.Summary {
	s := container.Summary{
		ID: r.id, Names: []string{"/" + r.containerName}, Image: r.image, ImageID: r.imageID(), Created: r.created.Unix(),
		Command: strings.Join(slices.Concat(r.object.Spec.Command, r.object.Spec.Args), " "),
		Ports:   r.portSummaries(), Labels: r.allLabels(), State: r.state, Status: r.statusText(), Mounts: r.mounts(),
		Health:          &container.HealthSummary{Status: cmp.Or(r.health(), container.NoHealthcheck)},
		NetworkSettings: &container.NetworkSettingsSummary{Networks: r.endpoints()},
	}
	s.HostConfig.NetworkMode = r.networkMode()
	if r.hasProcess() && !r.takesRequests() { // caddy-docker-proxy uses each address in the list, whatever its health
		clear(s.NetworkSettings.Networks)
	}
	return s
}

func (r replica) portSummaries() []container.PortSummary {
	all := []container.PortSummary{}
	for port, bindings := range r.openPorts() {
		p := container.PortSummary{PrivatePort: port.Num(), Type: string(port.Proto())}
		if len(bindings) == 0 {
			all = append(all, p)
		}
		for _, b := range bindings {
			public, _ := strconv.Atoi(b.HostPort) // ports has written it
			p.IP, p.PublicPort = b.HostIP, uint16(public)
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b container.PortSummary) int {
		return cmp.Or(cmp.Compare(a.PrivatePort, b.PrivatePort), strings.Compare(a.Type, b.Type))
	})
	return all
}

// statusText has Docker's words, since some tools take the health from them.
func (r replica) statusText() string {
	ended := fmt.Sprintf(" (%d) %s ago", r.exitCode, units.HumanDuration(time.Since(cmp.Or(r.finished, r.created))))
	switch r.state {
	case container.StateCreated:
		return "Created"
	case container.StateRemoving:
		return "Removal In Progress"
	case container.StateRestarting:
		return "Restarting" + ended
	case container.StateExited:
		return "Exited" + ended
	default:
		return "Up " + units.HumanDuration(time.Since(r.started)) + healthTexts[r.health()]
	}
}

var healthTexts = map[container.HealthStatus]string{
	container.Starting: " (health: starting)", container.Healthy: " (healthy)", container.Unhealthy: " (unhealthy)",
}

package server

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
)

// This file lets Prometheus find nodes and tasks, and fetches their metrics within limits.

// The annotations with which a service asks to be scraped.
const (
	annotationScrape = "prometheus.io/scrape"
	annotationPort   = "prometheus.io/port"
	annotationPath   = "prometheus.io/path"
	annotationScheme = "prometheus.io/scheme"
)

// targetGroup is an entry in the answer of HTTP service discovery.
type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// nodeGroup returns the target of a node, which is scraped through the manager at an address.
func nodeGroup(address string, n *v1.Node) targetGroup {
	name := n.Metadata.Name
	return targetGroup{[]string{address}, map[string]string{
		"__metrics_path__": "/metrics/nodes/" + name, "job": "warren", "instance": name,
		"__meta_warren_node": name, "__meta_warren_role": string(n.Status.Role),
	}}
}

// taskGroup is like NodeGroup, for the slot of a task. Only labels that Prometheus drops name the task or its node, so
// the series go on when the task is replaced.
func taskGroup(address string, t *v1.Task) targetGroup {
	s := slotOf(t)
	return targetGroup{[]string{address}, map[string]string{
		"__metrics_path__": "/metrics/services/" + s.Service + "/" + s.Name,
		"job":              "warren/" + s.Service, "instance": s.Service + "." + s.Name,
		"__meta_warren_node": t.Spec.Node, "__meta_warren_service": s.Service, "__meta_warren_task": t.Metadata.Name,
	}}
}

// scrapeSlot is a replica of a service. Its name is its number or, in a global service, its node.
type scrapeSlot struct{ Service, Name string }

// slotOf returns the slot that a task fills.
func slotOf(t *v1.Task) scrapeSlot {
	return scrapeSlot{t.Spec.Service, cmp.Or(t.Spec.OnlyNode, strconv.Itoa(t.Spec.Slot))}
}

// currentTasks returns the task that stands for each slot. During an update a slot has several.
func currentTasks(tasks []*v1.Task) map[scrapeSlot]*v1.Task {
	current := map[scrapeSlot]*v1.Task{}
	for _, t := range tasks {
		if other := current[slotOf(t)]; other == nil || compareTargets(t, other) > 0 {
			current[slotOf(t)] = t
		}
	}
	return current
}

func compareTargets(a, b *v1.Task) int {
	return cmp.Or(rankTarget(a)-rankTarget(b), a.Metadata.Created.Compare(b.Metadata.Created))
}

// servesMetrics reports whether a task is ready and stays.
func servesMetrics(t *v1.Task) bool { return t.Status.Ready && t.Metadata.Deleted.IsZero() }

func rankTarget(t *v1.Task) int {
	switch {
	case servesMetrics(t):
		return 3
	case t.Status.Phase == v1.TaskRunning && t.Metadata.Deleted.IsZero():
		return 2
	case t.Status.Phase == v1.TaskRunning:
		return 1
	}
	return 0
}

// asksForScrapes reports whether a service asks to be scraped.
func asksForScrapes(s *v1.Service) bool {
	asks, _ := strconv.ParseBool(s.Metadata.Annotations[annotationScrape])
	return asks
}

// scrapeRequest returns the port and path that a service offers. Nothing of them comes from the caller, who may be a viewer.
func scrapeRequest(s *v1.Service) (*rpc.ScrapeRequest, error) {
	a := s.Metadata.Annotations
	wrong := func(annotation, want string) error {
		return rpc.Invalid("service/%s: the annotation %s is %.80q; it must be %s",
			s.Metadata.Name, annotation, a[annotation], want)
	}
	if !asksForScrapes(s) {
		return nil, wrong(annotationScrape, `"true"`)
	}
	if cmp.Or(a[annotationScheme], "http") != "http" {
		return nil, wrong(annotationScheme, "http")
	}
	port, err := strconv.ParseUint(cmp.Or(a[annotationPort], onlyPort(s)), 10, 16)
	if err != nil || port == 0 {
		return nil, wrong(annotationPort, "a number from 1 to 65535, unless the service has exactly one TCP port")
	}
	path := cmp.Or(a[annotationPath], "/metrics")
	if !isPath(path) {
		return nil, wrong(annotationPath, "a path like /metrics")
	}
	return &rpc.ScrapeRequest{Port: int32(port), Path: path}, nil
}

func isPath(path string) bool {
	_, err := url.ParseRequestURI(path)
	return err == nil && strings.HasPrefix(path, "/")
}

// onlyPort returns the TCP port of a service's tasks if they have exactly one, and otherwise "".
func onlyPort(s *v1.Service) string {
	ports := map[string]bool{}
	for _, p := range s.Spec.Ports {
		if p.Protocol != v1.UDP {
			ports[strconv.Itoa(cmp.Or(p.TargetPort, p.Port))] = true
		}
	}
	if len(ports) != 1 {
		return ""
	}
	return meta.SortedKeys(ports)[0]
}

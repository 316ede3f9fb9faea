package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"warren.io/warren/e2e/testbed"
)

// swarm is a Docker engine in swarm mode, with one node.
type swarm struct{ dockerd }

func newSwarm(ctx context.Context, h *testbed.Host) swarm {
	s := swarm{installDocker(ctx, h)}
	s.install(docker + "/bin/docker") // Warren's and Nomad's programs include their command lines
	s.booted = timed(func() {
		s.boot(ctx)
		s.initSwarm(ctx)
	})
	s.loadImage(ctx)
	return s
}

func (s swarm) title(ctx context.Context) string { return "Docker Swarm " + s.version(ctx) }

func (s swarm) boot(ctx context.Context) {
	s.startContainerd(ctx)
	s.restart(ctx)
}

func (s swarm) restart(ctx context.Context) { s.pid, s.ended = s.startDockerd(ctx) }

// initSwarm makes the engine a manager, and waits until its node is ready.
func (s swarm) initSwarm(ctx context.Context) {
	address := s.host.Address.Addr().String()
	check(s.api.call(ctx, http.MethodPost, "/swarm/init", object{"ListenAddr": address + ":2377", "AdvertiseAddr": address}, nil))
	check(await(ctx, 10*time.Millisecond, func() error {
		var nodes []struct{ Status struct{ State string } }
		err := s.api.call(ctx, http.MethodGet, "/nodes", nil, &nodes)
		if err == nil && (len(nodes) != 1 || nodes[0].Status.State != "ready") {
			err = errors.New("swarm: the node is not ready")
		}
		return err
	}))
}

func (s swarm) deploy(ctx context.Context, w workload) {
	health, action := object{"Test": []string{"NONE"}}, "start" // without a word, Docker runs the HEALTHCHECK of the image
	if w.checked {
		action = "health_status: healthy"
		health = object{"Test": []string{"CMD", "/hello", "-ask", fmt.Sprint(demoPort)}, "Interval": checkInterval, "Timeout": checkTimeout,
			"Retries": checkRetries, "StartPeriod": checkStartPeriod, "StartInterval": 100 * time.Millisecond} // instead of 5 s
	}
	spec := object{"Name": w.name, "Mode": object{"Replicated": object{"Replicas": w.replicas}},
		"TaskTemplate": object{"ContainerSpec": object{"Image": imageName, "Healthcheck": health},
			"RestartPolicy": object{"Condition": "any", "Delay": 0}}} // instead of 5 s
	if w.port != 0 {
		spec["EndpointSpec"] = object{"Ports": []object{{"TargetPort": demoPort, "PublishedPort": w.port, "PublishMode": "host"}}}
	}
	s.awaitEvents(ctx, w, action, func() error { return s.api.call(ctx, http.MethodPost, "/services/create", spec, nil) })
	awaitReady(ctx, s, w, 10*time.Millisecond) // the manager hears of it a little later
}

func (s swarm) undeploy(ctx context.Context, w workload) {
	s.awaitEvents(ctx, w, "destroy", func() error { return s.api.call(ctx, http.MethodDelete, "/services/"+w.name, nil, nil) })
}

// ready counts the running tasks. One with a health check counts as running when it has passed.
func (s swarm) ready(ctx context.Context, w workload) (n int, err error) {
	var all []struct{ Status struct{ State string } }
	filters := fmt.Sprintf(`{"desired-state": {"running": true}, "service": {%q: true}}`, w.name)
	err = s.api.call(ctx, http.MethodGet, "/tasks?filters="+url.QueryEscape(filters), nil, &all)
	for _, t := range all {
		if t.Status.State == "running" {
			n++
		}
	}
	return n, err
}

// settle does nothing: this containerd collects its garbage ten times as soon as Warren's.
func (swarm) settle(context.Context) {}

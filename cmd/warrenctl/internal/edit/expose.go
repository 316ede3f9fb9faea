package edit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/write"
)

// The types of services in Kubernetes.
const (
	clusterIP    = "ClusterIP"
	nodePort     = "NodePort"
	loadBalancer = "LoadBalancer"
)

// ExposeCommand returns the verb expose.
func ExposeCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "expose", Usage: "expose a port of a service, inside the cluster or on its nodes", ArgsUsage: "service/NAME [--port PORT]",
		Description: "The port is added to the service itself, and no task is replaced. Without --port, the flags apply to its existing ports.",
		Flags: append([]cli.Flag{
			&cli.IntFlag{Name: "port", Value: -1, Usage: "`PORT` of the service, to which clients connect"},
			&cli.IntFlag{Name: "target-port", Value: -1, Usage: "`PORT` on which the tasks listen (default: same as --port)"},
			&cli.StringFlag{Name: "protocol", Usage: "TCP or UDP (default: TCP)"},
			&cli.StringFlag{Name: "type", Usage: "ClusterIP: only for tasks; LoadBalancer: also on every node; NodePort: the same, with a port number that the cluster chooses"},
			&cli.StringFlag{Name: "name", Usage: "additional `NAME` by which tasks find the service"},
			&cli.StringFlag{Name: "session-affinity", Usage: "None, or ClientIP to keep each client on one task"},
		}, write.Flags()...),
		Action: p.Action(runExpose),
	}
}

func runExpose(p *ctl.Program, c *cli.Context) error {
	const example = "warrenctl expose service/NAME --port 80"
	x, err := workloadSelection(c, c.Args().Slice(), example)
	switch kind := c.String("type"); {
	case err != nil:
		return err
	case len(x.Keys) != 1 || x.Keys[0].Kind != v1.ServiceKind.Name:
		return ctl.WithHint(ctl.Usagef("name one service to expose"), "%s", example)
	case !slices.Contains([]string{"", clusterIP, nodePort, loadBalancer}, kind):
		return ctl.Usagef("type %q is not supported; use ClusterIP, NodePort or LoadBalancer", kind)
	case !c.IsSet("port") && (c.IsSet("target-port") || c.IsSet("protocol")):
		return ctl.Usagef("--target-port and --protocol need --port")
	}
	err = changeSelection(p, c, x, "exposed", func(o meta.Object) error { return expose(c, o.(*v1.Service)) })
	if err == nil && c.String("type") == nodePort && !c.Bool("dry-run") && !c.Bool(write.ServerDryRun) {
		p.Note("to see the node port: warrenctl describe service/%s", x.Keys[0].Name)
	}
	return err
}

func expose(c *cli.Context, s *v1.Service) error {
	spec := &s.Spec
	protocol := v1.Protocol(cmp.Or(strings.ToUpper(c.String("protocol")), string(v1.TCP)))
	meant := func(p v1.ServicePort) bool {
		return !c.IsSet("port") || p.Port == c.Int("port") && p.Protocol == protocol
	}
	if !slices.ContainsFunc(spec.Ports, meant) {
		if !c.IsSet("port") {
			return ctl.WithHint(fmt.Errorf("service/%s has no ports", s.Metadata.Name), "--port PORT")
		}
		spec.Ports = append(spec.Ports, v1.ServicePort{Port: c.Int("port"), TargetPort: c.Int("port"), Protocol: protocol})
	}
	for i := range spec.Ports {
		if port := &spec.Ports[i]; meant(*port) {
			exposePort(c, spec, port)
		}
	}
	if name := c.String("name"); name != "" && name != s.Metadata.Name && !slices.Contains(spec.Aliases, name) {
		spec.Aliases = append(spec.Aliases, name)
	}
	spec.Affinity = cmp.Or(v1.Affinity(c.String("session-affinity")), spec.Affinity)
	return nil
}

// exposePort changes a port as the flags say. Without --type it stays as open as it is.
func exposePort(c *cli.Context, spec *v1.ServiceSpec, port *v1.ServicePort) {
	i := slices.IndexFunc(spec.NodePorts, func(n v1.NodePort) bool {
		return n.TargetPort == port.TargetPort && n.Protocol == port.Protocol && n.Count <= 1
	})
	if c.IsSet("target-port") {
		port.TargetPort = c.Int("target-port")
	}
	open := v1.NodePort{Protocol: port.Protocol}
	if i >= 0 {
		open = spec.NodePorts[i]
	}
	open.TargetPort = port.TargetPort
	kind := c.String("type")
	switch kind {
	case loadBalancer:
		port.Publish, port.HostPort = v1.PublishCluster, port.Port
	case clusterIP, nodePort:
		port.Publish, port.HostPort = "", 0
	}
	spec.NodePorts = setItem(spec.NodePorts, i, open, kind == nodePort || kind == "" && i >= 0)
}

package node

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/host"
)

// machine is always the same; it notes how its network is set up.
type machine struct {
	host.Network
	c      *controltest.Case
	refuse string
}

// Facts implements host.Machine.
func (machine) Facts() host.Facts {
	return host.Facts{OS: "linux", Arch: "arm64", Hostname: "edge", Kernel: "6.1", Version: "1", Capacity: v1.ResourceList{CPU: 4000, Memory: meta.Bytes(1 << 30)}}
}

// Configure implements host.Network.
func (m machine) Configure(_ context.Context, c host.NetworkConfig) error {
	m.c.Host = map[string]string{"subnet": c.Subnet.String(), "tasks": c.Tasks.String(), "mtu": strconv.Itoa(c.MTU)}
	if m.refuse != "" {
		return errors.New(m.refuse)
	}
	return nil
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		var features []string
		for _, f := range v1.AnnouncedFeatures(machine{}.Facts().Version) {
			features = append(features, string(f))
		}
		c.Substitutions["FEATURES"] = strings.Join(features, "\n    - ")
		m := machine{c: c}
		c.Decode(t, "refuse", &m.refuse)
		var fitness host.Fitness
		c.Decode(t, "fitness", &fitness)
		setExcused := func(is bool) {
			if is && fitness.Unfit+fitness.HostNetworkOnly != "" {
				c.Host = "excused"
			}
		}
		return Controller{Fitness: func() host.Fitness { return fitness }, SetExcused: setExcused,
			Node: "n1", Machine: m, Network: m, SetHeartbeat: func(time.Duration) {}, Role: v1.RoleWorker, SetRole: func(v1.Role) {}, MTU: func() int { return 1420 }}
	})
}

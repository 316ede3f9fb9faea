package vip

import (
	v1 "warren.io/warren/apis/v1"
)

// defaultPort returns the port that rules without one have led to so far, if the service now has it among several.
func defaultPort(had, want *v1.VIPSpec) int {
	port := impliedPort(had)
	if port == 0 || impliedPort(want) != 0 {
		return 0
	}
	kept := v1.VIPSpec{Ports: want.Ports, NodePorts: want.NodePorts, DefaultPort: port}
	if impliedPort(&kept) == 0 {
		return 0
	}
	return port
}

// impliedPort returns the port that a rule without one stands for, or 0.
func impliedPort(v *v1.VIPSpec) int {
	target, err := v1.IngressRule{}.TargetPort(v)
	if err != nil {
		return 0
	}
	if v.DefaultPort != 0 {
		return v.DefaultPort
	}
	for _, p := range v.Ports {
		if p.Protocol == v1.TCP {
			return p.Port
		}
	}
	return target // it is only published
}

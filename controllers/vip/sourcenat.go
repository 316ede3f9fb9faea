package vip

import (
	v1 "warren.io/warren/apis/v1"
)

// sourceNAT says where a service's connections have a virtual IP as their source. A service that has had its
// address without that stays so: running programs would otherwise know a peer by two addresses.
func sourceNAT(svc *v1.Service, had, want *v1.VIPSpec) *v1.SourceNAT {
	wasUntranslated := had.AllPortsAddress != "" && had.SourceNAT == nil
	if want.AllPortsAddress == "" || len(want.Networks) == 0 || wasUntranslated {
		return nil
	}
	spec := &svc.Spec
	ownsAddress := !spec.HostNetwork && spec.NetworkOf == ""
	isSingle := spec.Mode != v1.Global && (spec.Replicas == nil || *spec.Replicas <= 1)
	return &v1.SourceNAT{Outgoing: ownsAddress && isSingle, Incoming: ownsAddress}
}

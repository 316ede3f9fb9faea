package kubernetes_test

import "testing"

func TestPublishNotReadyAddresses(t *testing.T) {
	peers, clients := frontend("peers", "clusterIP: None, publishNotReadyAddresses: true"), frontend("web", "ports: [{port: 80}]")
	check(t, []conversion{
		{web("", "") + peers + clients, "kept", "taskAliases:[peers],publishUnready:true"},
		{web("", "") + peers + frontend("ready", "clusterIP: None"), "warned", "applies to this one, too"},
		{web("", "") + frontend("web", "ports: [{port: 80}], publishNotReadyAddresses: true"), "warned", "routes to those that are ready"},
	})
}

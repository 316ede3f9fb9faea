package loader

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func siteWith(stored ...meta.Object) Site {
	return Site{Connect: func() (store.Store, error) { return memstore.New(stored...), nil }}
}

func clusterThatAllows(all ...v1.Permission) *v1.Cluster {
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.Allow = all
	return cluster
}

func TestForbiddenFieldsAreLeftOut(t *testing.T) {
	const allowing = "{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: {allow: [Privileged]}}"
	running := meta.New[v1.Service]("shop-web")
	running.Spec.HostIPC = true
	for name, c := range map[string]struct {
		site      Site
		manifest  string
		isLeftOut bool
	}{
		"not allowed":          {site: siteWith(clusterThatAllows()), isLeftOut: true},
		"allowed":              {site: siteWith(clusterThatAllows(v1.AllowPrivileged))},
		"allowed by the files": {site: siteWith(clusterThatAllows()), manifest: allowing},
		"no longer allowed":    {site: siteWith(clusterThatAllows(), running)},
		"without a site":       {},
	} {
		files := map[string]string{"compose.yaml": "services:\n  web:\n    image: a\n    ipc: host\n    shm_size: 1g\n"}
		if c.manifest != "" {
			files["cluster.yaml"] = c.manifest
		}
		r := loadPrivate(t, Options{}, files)
		if err := r.FitToSite(t.Context(), c.site); err != nil {
			t.Fatal(err)
		}
		got := r.Project.Objects[0].(*v1.Service).Spec
		warns := strings.Contains(fmt.Sprint(r.Warnings), "compose.yaml:4: hostIPC of service shop-web is left out")
		if got.HostIPC == c.isLeftOut || (got.ShmSize > 0) != c.isLeftOut || warns != c.isLeftOut {
			t.Errorf("%s: hostIPC %t, shmSize %v, warnings %v", name, got.HostIPC, got.ShmSize, r.Warnings)
		}
	}
}

func TestServiceStaysReachable(t *testing.T) {
	const (
		ports      = "ports: ['8086:80'], "
		onIPv6     = "ports: ['[::]:8086:80']"
		noAddress  = "networks: [plant]"
		hasAddress = "networks: {plant: {ipv4_address: 192.0.2.65}}"
	)
	read := func(keys string) *Result {
		return loadPrivate(t, Options{}, map[string]string{"compose.yaml": `
networks:
  plant: {driver: macvlan, driver_opts: {parent: eth1}, ipam: {config: [{subnet: 192.0.2.0/24}]}}
services:
  camera: {image: a, ` + keys + "}"})
	}
	published := meta.New[v1.Service]("shop-camera")
	published.Spec.Ports = []v1.ServicePort{{Port: 80, HostPort: 8086, Publish: v1.PublishCluster}}
	for name, c := range map[string]struct {
		keys, want                      string
		isCurrent, unasked, isForbidden bool
	}{
		"its only way in":         {keys: ports + noAddress, want: "keeps its published ports"},
		"has lost them before":    {keys: ports + noAddress, isCurrent: true},
		"ports are removed":       {keys: noAddress},
		"on the bridge, too":      {keys: ports + "networks: [plant, default]"},
		"has an address":          {keys: ports + hasAddress},
		"may have no address":     {keys: ports + hasAddress, isForbidden: true, want: "keeps its published ports"},
		"has an address, unasked": {keys: ports + hasAddress, unasked: true, want: "keeps its connections"},
		"is only on the LAN":      {keys: ports + hasAddress, unasked: true, isCurrent: true},
		"moves to IPv6":           {keys: onIPv6},
		"moves to IPv6, unasked":  {keys: onIPv6, unasked: true, want: "keeps its ports at [::]"},
		"is on IPv6":              {keys: onIPv6, unasked: true, isCurrent: true},
	} {
		stored := []meta.Object{published}
		if c.isCurrent {
			stored = read(c.keys).Objects()
		}
		if !c.isForbidden {
			stored = append(stored, clusterThatAllows(v1.AllowHostNetwork))
		}
		site := siteWith(stored...)
		if c.unasked {
			site.Submitted = func(*Result) ([]meta.Object, error) { return stored, nil }
		}
		r := read(c.keys)
		if err := r.FitToSite(t.Context(), site); err != nil {
			t.Fatal(err)
		}
		got, said := r.Project.Objects[0].(*v1.Service), fmt.Sprint(r.Warnings)
		if c.want == "" {
			if strings.Contains(said, "keeps its") {
				t.Errorf("%s: warnings %s", name, said)
			}
			continue
		}
		if !publishesOnIPv4(got) || isExclusive(got) {
			t.Errorf("%s: is cut off: %+v", name, got.Spec)
		}
		if !strings.Contains(said, c.want) || strings.Contains(said, "are not published") {
			t.Errorf("%s: warnings %s, want %q", name, said, c.want)
		}
	}
}

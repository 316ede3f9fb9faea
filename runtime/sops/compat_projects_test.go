package sops

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// loadAt reads files for a site with some objects. unasked is as at the start of a kiosk.
func loadAt(t *testing.T, stored []meta.Object, unasked bool, files map[string]string) *loader.Result {
	t.Helper()
	site := memstore.New()
	for _, o := range byKey(stored, stored) {
		o = o.Clone()
		o.SetDefaults()
		if _, err := site.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	d := WithSecret(t.Context(), site, "", "")
	if unasked {
		d.KeepSubmitted(func(*loader.Result) ([]meta.Object, error) { return stored, nil })
	}
	r, err := load(d, files)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestDeployedProjectKeepsItsUploads(t *testing.T) {
	const certbot = "  certbot: {image: a, volumes: ['./certs:/etc/letsencrypt', './www:/www']}\n"
	const nginx = "  nginx: {image: a, volumes: ['./certs:/etc/nginx/certs:ro']}\n"
	task, home := meta.New[v1.Task]("shop-certbot-1-1"), meta.New[v1.Node]("n1")
	task.Spec.Service, task.Status.ChangedFiles, home.Status.Homes = "shop-certbot", true, []string{"shop-certbot/1"}
	imported, left := meta.New[v1.Volume]("shop-dir-www"), meta.New[v1.Volume]("shop-dir-www")
	left.Metadata.Labels = map[string]string{v1.SetLabel: "shop"}

	for _, file := range []string{"certs/in-a-config", "certs/in/an-archive"} {
		project := func(services string) map[string]string {
			return map[string]string{"compose.yaml": "name: shop\nservices:\n" + services, file: "first"}
		}
		objects := func(services string) []meta.Object {
			return slices.Clip(loadAt(t, nil, false, project(services)).Objects())
		}
		// Release 0.2.4 converted each service as if it were alone.
		uploads, shared := slices.Concat(objects(certbot), objects(nginx)), objects(certbot+nginx)
		for name, c := range map[string]struct {
			stored         []meta.Object
			unasked, keeps bool
		}{
			"deployed by 0.2.4":        {stored: uploads, keeps: true},
			"start of a kiosk":         {stored: uploads, unasked: true, keeps: true},
			"deleted, with a home":     {stored: []meta.Object{home}, keeps: true},
			"deleted, with a volume":   {stored: []meta.Object{left}, keeps: true},
			"reader joins, changes":    {stored: append(objects(certbot), task), keeps: true},
			"reader joins, no changes": {stored: objects(certbot)},
			"writer joins":             {stored: objects(nginx)},
			"new, after an import":     {stored: []meta.Object{imported}},
			"applied again":            {stored: append(shared, home)},
			"deleted after sharing":    {stored: []meta.Object{left, meta.New[v1.Volume]("shop-dir-certs")}},
		} {
			r, want := loadAt(t, c.stored, c.unasked, project(certbot+nginx)), shared
			if c.keeps {
				want = uploads
			}
			if got := byKey(r.Objects(), r.Objects()); !reflect.DeepEqual(got, byKey(want, want)) {
				t.Errorf("%s, %s: wrong objects: %v", file, name, slices.Collect(maps.Keys(got)))
			}
			said := fmt.Sprint(r.Warnings)
			if strings.Contains(said, "stays an upload") != c.keeps || strings.Contains(said, "volume shop-dir-certs") == c.keeps {
				t.Errorf("%s, %s: wrong warnings: %s", file, name, said)
			}
		}
	}
}

func TestMacvlanServiceLeavesTheBridge(t *testing.T) {
	files := map[string]string{"compose.yaml": `name: shop
networks:
  plant: {driver: macvlan, driver_opts: {parent: eth1}, ipam: {config: [{subnet: 192.0.2.0/24}]}}
services:
  camera: {image: a, ports: ["8086:80"], networks: {plant: {ipv4_address: 192.0.2.65}}}
`}
	for name, c := range map[string]struct {
		version                      string
		deployed, unasked, forbidden bool
		published, exclusive         bool
	}{
		"new":                          {exclusive: true},
		"applied again":                {deployed: true, exclusive: true},
		"start of a kiosk":             {deployed: true, unasked: true, published: true},
		"old node":                     {deployed: true, version: "0.2.4"},
		"new, without an address":      {forbidden: true},
		"deployed, without an address": {deployed: true, forbidden: true, published: true},
	} {
		node, cluster, old := meta.New[v1.Node]("n1"), meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.Service]("shop-camera")
		node.Status.Version = cmp.Or(c.version, meta.Release)
		old.Spec.Ports = []v1.ServicePort{{Port: 80, HostPort: 8086, Publish: v1.PublishCluster}}
		if !c.forbidden {
			cluster.Spec.Allow, old.Spec.LAN = []v1.Permission{v1.AllowHostNetwork}, []v1.LANInterface{{Address: "192.0.2.65/24"}}
		}
		stored := []meta.Object{node, cluster}
		if c.deployed {
			stored = append(stored, old)
		}
		r := loadAt(t, stored, c.unasked, files)
		got := r.Objects()[0].(*v1.Service).Spec
		published, exclusive := reflect.DeepEqual(got.Ports, old.Spec.Ports), len(got.LAN) > 0 && got.LAN[0].Exclusive
		if published != c.published || exclusive != c.exclusive {
			t.Errorf("%s: ports %v, lan %v", name, got.Ports, got.LAN)
		}
		if said := fmt.Sprint(r.Warnings); strings.Contains(said, "are not published") == published {
			t.Errorf("%s: wrong warnings: %s", name, said)
		}
	}
}

package sets

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/sets"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestRollbackRestoresNoRevokedAccess(t *testing.T) {
	web := meta.New[v1.Service]("web")
	earlier := []meta.Object{meta.New[v1.Bundle]("b"), meta.New[v1.User]("u"), meta.New[v1.Notification]("n"), web}
	got := merge(revision{objects: earlier}, nil, &sets.Keep{}, map[meta.Key]bool{})
	if !slices.Equal(got.objects, []meta.Object{web}) {
		t.Errorf("restored objects = %v, want only the service", got.objects)
	}
	if want := []string{"bundle/b", "user/u", "notification/n"}; !slices.Equal(got.kept, want) {
		t.Errorf("kept = %v, want %v", got.kept, want)
	}
}

func TestRollbackKeepsSecretsThatWarrenUses(t *testing.T) {
	share := meta.New[v1.Volume]("share")
	share.Spec.Credentials = "login"
	mounted := meta.New[v1.Volume]("mounted")
	mounted.Spec.Credentials = "perhaps-mistyped"
	moved := meta.New[v1.Volume]("moved")
	moved.Spec.Credentials = "other-server"
	moved.Spec.Driver = v1.DriverCIFS
	moved.Spec.Source = "//old/files"
	earlier := byKey([]meta.Object{share, moved.Clone()})
	moved.Spec.Source = "//new/files"
	data := meta.New[v1.Volume]("data")
	data.Spec.Backup.Passphrase.Secret = "vault"
	uploads := meta.New[v1.Volume]("uploads")
	uploads.Spec.Backup.Passphrase.Secret = "settings"
	job := meta.New[v1.Job]("report")
	job.Spec.ImageCredentials = "registry"
	web := meta.New[v1.Service]("web")
	web.Spec.Mounts = []v1.Mount{{Secret: "settings"}, {Volume: "mounted"}, {Volume: "data"}}

	s := Store{Store: memstore.New()}
	for _, o := range []meta.Object{share, mounted, moved, data, uploads, job, web} {
		if _, err := s.Store.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	stays, err := s.lifelines(t.Context(), &sets.Keep{Faulty: []meta.Key{web.Key()}}, earlier)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{
		"login": true, "vault": true, "registry": true,
		"settings": false, "perhaps-mistyped": false, "other-server": false,
	} {
		if got := stays[secretKey(name)]; got != want {
			t.Errorf("secret %s stays = %t, want %t", name, got, want)
		}
	}
}

// A rollback in part leaves a database under one name, and its clients with the other.
func TestRollbackReconnectsRenamedService(t *testing.T) {
	shop := func(name string) []meta.Object {
		db, till, door := meta.New[v1.Service](name), meta.New[v1.Service]("till"), meta.New[v1.Ingress]("door")
		db.Spec.Mounts = []v1.Mount{{Path: "/data", Volume: "data"}}
		db.Spec.DNS = v1.DNS{Searches: []string{"shop.warren"}}
		till.Spec.DependsOn = []v1.Dependency{{Service: name}}
		door.Spec.Rules = []v1.IngressRule{{Service: name}, {Service: "till"}}
		report := meta.New[v1.Job]("report")
		report.Spec.DependsOn = []v1.Dependency{{Service: name}}
		return []meta.Object{db, till, door, report}
	}
	for _, c := range []struct {
		kept, name string
		aliases    []string
	}{
		{"shop-pg", "shop-pg", []string{"shop-db", "db.shop"}},
		{"till", "shop-db", []string{"shop-pg", "pg.shop"}},
	} {
		keep := &sets.Keep{Services: []string{c.kept}}
		got := byKey(merge(revision{objects: shop("shop-db")}, shop("shop-pg"), keep, map[meta.Key]bool{}).objects)
		want := shop(c.name)
		want[0].(*v1.Service).Spec.Aliases = c.aliases
		for _, o := range want {
			if len(got) != len(want) || !sameManifest(got[o.Key()], o) {
				t.Errorf("%s is kept: %s = %+v among %d objects, want %+v", c.kept, o.Key(), got[o.Key()], len(got), o)
			}
		}
	}
}

func TestRollbackReconnectsSharedNetwork(t *testing.T) {
	site := func(name, owner string) []meta.Object {
		app := meta.New[v1.Service](name)
		app.Spec.Mounts, app.Spec.NetworkOf = []v1.Mount{{Path: "/data", Volume: "data"}}, owner
		if owner == "" {
			return []meta.Object{app}
		}
		return []meta.Object{app, meta.New[v1.Service](owner)}
	}
	for name, c := range map[string]struct {
		earlier []meta.Object
		want    string
		isKept  bool
	}{
		"the owner was renamed":     {site("app", "vpn"), "vpn", false},
		"both were renamed":         {site("old", "vpn"), "vpn", true},
		"a new VPN is not bypassed": {site("app", ""), "tunnel", true},
	} {
		keep := &sets.Keep{Services: []string{"app"}}
		got := merge(revision{objects: c.earlier}, site("app", "tunnel"), keep, map[meta.Key]bool{})
		if owner := got.objects[0].(*v1.Service).Spec.NetworkOf; owner != c.want {
			t.Errorf("%s: networkOf = %q, want %q", name, owner, c.want)
		}
		if slices.Contains(got.kept, "service/app") != c.isKept {
			t.Errorf("%s: kept = %v, want the service among them: %t", name, got.kept, c.isKept)
		}
	}
}

func TestRollbackLeavesTemplateOfKeptMigration(t *testing.T) {
	site := func(owner string) []meta.Object {
		migrate, till := meta.New[v1.Service]("migrate"), meta.New[v1.Service]("till")
		migrate.Spec.NetworkOf = owner
		till.Spec.DependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
		vpn := meta.New[v1.Service](owner)
		vpn.Spec.Mounts = []v1.Mount{{Path: "/keys", Volume: "keys"}}
		return []meta.Object{migrate, till, vpn}
	}
	keep := &sets.Keep{Services: []string{"migrate"}}
	got := merge(revision{objects: site("vpn")}, site("tunnel"), keep, map[meta.Key]bool{}).objects[0]
	if !sameManifest(got, site("tunnel")[0]) {
		t.Errorf("the migration has changed: %+v", got)
	}
	keep.Services = []string{"tunnel"}
	target := revision{objects: site("vpn")}
	restored := byKey(merge(target, site("tunnel"), keep, map[meta.Key]bool{}).objects)[got.Key()]
	if owner := restored.(*v1.Service).Spec.NetworkOf; owner != "tunnel" {
		t.Errorf("the restored migration has the network of %s, which is gone", owner)
	}
	if !slices.EqualFunc(target.objects, site("vpn"), sameManifest) {
		t.Error("the objects of the target have changed")
	}
}

func TestRollbackLeavesOneDatabase(t *testing.T) {
	writer := func(name, image, path string) meta.Object {
		s := meta.New[v1.Service](name)
		s.Spec.Image, s.Spec.Mounts = image, []v1.Mount{{Path: "/" + image, HostPath: path}}
		return s
	}
	for _, c := range []struct {
		later      []meta.Object
		kept, want string
	}{
		{[]meta.Object{writer("backup", "tar", "/srv/db"), writer("pg", "sql", "/srv/db")}, "backup", "backup db"},
		{[]meta.Object{writer("pg", "sql", "/srv/db/17")}, "pg", "pg"},
		{[]meta.Object{writer("db", "proxy", "/srv/cache"), writer("pg", "sql", "/srv/db")}, "pg", "db"},
	} {
		earlier := revision{objects: []meta.Object{writer("db", "sql", "/srv/db")}}
		var names []string
		for _, o := range merge(earlier, c.later, &sets.Keep{Services: []string{c.kept}}, map[meta.Key]bool{}).objects {
			names = append(names, o.Key().Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s is kept: services = %q, want %q", c.kept, got, c.want)
		}
	}
}

func TestFirstNoteOfImportsIsNoChange(t *testing.T) {
	noted := func(digest string) meta.Object {
		svc := meta.New[v1.Service]("till")
		svc.Metadata.Annotate(annotationImported, digest)
		return svc
	}
	if !isUnchanged(noted(""), noted("a")) || isUnchanged(noted("a"), noted("b")) {
		t.Error("want a change only from one digest to another")
	}
}

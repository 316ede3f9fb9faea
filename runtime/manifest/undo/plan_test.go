package undo

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// keeping plans a rollback in which one service has touched data, and all the others have failed.
func keeping(kept string, earlier, later []meta.Object) Plan {
	in := Input{Good: Index(earlier), Failed: Index(later), Wanted: Index(later), Touched: []meta.Key{serviceKey(kept)}}
	for _, o := range later {
		if key := o.Key(); key == serviceKey(key.Name) && key.Name != kept {
			in.Faulty = append(in.Faulty, key)
		}
	}
	return New(in)
}

func TestRollbackRestoresNoRevokedAccess(t *testing.T) {
	web := meta.New[v1.Service]("web")
	got := keeping("", []meta.Object{meta.New[v1.Bundle]("b"), meta.New[v1.User]("u"), meta.New[v1.Notification]("n"), web}, nil)
	if !slices.Equal(Keys(got.Objects), []meta.Key{web.Key()}) {
		t.Errorf("restored objects = %v, want only the service", got.Objects)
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
	earlier := Index([]meta.Object{share, moved.Clone()})
	moved.Spec.Source = "//new/files"
	data := meta.New[v1.Volume]("data")
	data.Spec.Backup.Passphrase.Secret = "vault"
	uploads := meta.New[v1.Volume]("uploads")
	uploads.Spec.Backup.Passphrase.Secret = "settings"
	job := meta.New[v1.Job]("report")
	job.Spec.ImageCredentials = "registry"
	web := meta.New[v1.Service]("web")
	web.Spec.Mounts = []v1.Mount{{Secret: "settings"}, {Volume: "mounted"}, {Volume: "data"}}

	cluster := Index([]meta.Object{share, mounted, moved, data, uploads, job, web})
	for name, want := range map[string]bool{
		"login": true, "vault": true, "registry": true,
		"settings": false, "perhaps-mistyped": false, "other-server": false,
	} {
		secret := meta.New[v1.Secret](name)
		earlier := maps.Clone(earlier)
		earlier[secret.Key()] = secret.Clone()
		secret.Spec.StringData.Values = map[string]string{"password": "new"}
		later := Index([]meta.Object{web, secret})
		plan := New(Input{Good: earlier, Failed: later, Wanted: later, Cluster: cluster, Faulty: []meta.Key{web.Key()}})
		if got := HasValue(plan.Objects[secretKey(name)], "password"); got != want {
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
		got := keeping(c.kept, shop("shop-db"), shop("shop-pg")).Objects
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
		got := keeping("app", c.earlier, site("app", "tunnel")).Objects
		if owner := namespaceOwner(got[serviceKey("app")]); owner != c.want {
			t.Errorf("%s: networkOf = %q, want %q", name, owner, c.want)
		}
		if kept := Diff(Index(c.earlier), got); slices.Contains(kept, "service/app") != c.isKept {
			t.Errorf("%s: kept = %v, want the service among them: %t", name, kept, c.isKept)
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
	got := keeping("migrate", site("vpn"), site("tunnel")).Objects[serviceKey("migrate")]
	if !sameManifest(got, site("tunnel")[0]) {
		t.Errorf("the migration has changed: %+v", got)
	}
	target := site("vpn")
	restored := keeping("tunnel", target, site("tunnel")).Objects[got.Key()]
	if owner := restored.(*v1.Service).Spec.NetworkOf; owner != "tunnel" {
		t.Errorf("the restored migration has the network of %s, which is gone", owner)
	}
	if !slices.EqualFunc(target, site("vpn"), sameManifest) {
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
		{[]meta.Object{writer("backup", "tar", "/srv/db"), writer("pg", "sql:2", "/srv/db")}, "pg", "pg"},
		{[]meta.Object{writer("backup", "sql", "/srv/db"), writer("pg", "sql:2", "/srv/db")}, "pg", "pg"},
		{[]meta.Object{writer("pg", "sql", "/srv/db/17")}, "pg", "pg"},
		{[]meta.Object{writer("db", "proxy", "/srv/cache"), writer("pg", "sql", "/srv/db")}, "pg", "db"},
	} {
		var names []string
		for _, key := range Keys(keeping(c.kept, []meta.Object{writer("db", "sql", "/srv/db")}, c.later).Objects) {
			names = append(names, key.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%s is kept: services = %q, want %q", c.kept, got, c.want)
		}
	}
}

func TestFirstNoteOfImportsIsNoChange(t *testing.T) {
	noted := func(digest string) meta.Object {
		svc := meta.New[v1.Service]("till")
		svc.Metadata.Annotate(AnnotationImported, digest)
		return svc
	}
	if !isUnchanged(noted(""), noted("a")) || isUnchanged(noted("a"), noted("b")) {
		t.Error("want a change only from one digest to another")
	}
}

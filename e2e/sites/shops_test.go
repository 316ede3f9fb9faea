//go:build e2e

package sites

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

const tillWithData = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: till},
  spec: {image: "warren.io/hello:1", mounts: [{path: /data, volume: db}]}}`

// TestTwoShops tells two shops apart: by their labels, in local files, in the list, and in what a user may reach.
func TestTwoShops(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	anna.Env = append(anna.Env, "WARREN_PASSPHRASE=a long passphrase of your own")
	north, south := o.Add("north"), o.Add("south")
	north.Start("run", "--node-name", "n1", "--relay-token", anna.token("site", "add", "north"))
	south.Start("run", "--node-name", "n1", "--relay-token", anna.token("site", "add", "south"))
	anna.Ctl("label", "site", "north", "south", "wave=stable")
	anna.fails("--overwrite", "label", "site/south", "wave=pilot")
	anna.fails("not a valid label value", "label", "site/south", "town=New York")
	anna.Ctl("label", "site/south", "wave=pilot", "--overwrite")
	anna.prints(`\ANAME.*\nsouth .* wave=pilot .*\n\z`, "site", "ls", "wave=pilot")
	anna.AwaitSaying(`( Healthy +No .*\n.*){2}`, "site", "ls")

	t.Log("each shop has its own files")
	each := func(verb ...string) []string { return append([]string{"site", "each", "all", "--"}, verb...) }
	shops := []string{"north", "south"}
	for _, shop := range shops {
		anna.at(shop).Ctl("volume", "import", "db", filepath.Dir(writeFile(t, "rows", "sold in "+shop)))
	}
	anna.Ctl(each("image", "import", artifacts.HelloTar)...)
	anna.Feed(tillWithData, each("apply", "-f", "-", "--wait")...).Must()
	dir := t.TempDir() + "/"
	anna.Ctl(each("backup", "create", "-o", dir+"state")...)
	anna.Ctl(each("debug", "bundle", "-o", dir+"debug")...)
	anna.Ctl(each("volume", "backup", "db", "-o", dir+"volume")...)
	anna.Ctl(each("volume", "export", "db", "-o", dir+"db.tar")...)
	anna.Ctl(each("cp", "service/till:/data/rows", dir)...)
	anna.fails("name a file", each("volume", "export", "db")...)
	if files, _ := os.ReadDir(dir); len(files) != 10 {
		t.Errorf("files = %v, want five for each shop", files)
	}
	for _, shop := range shops {
		anna.Ctl("volume", "verify", dir+shop+"_volume")
		for _, file := range []string{shop + "_db.tar", shop + "/rows"} {
			if data, err := os.ReadFile(dir + file); !strings.Contains(string(data), "sold in "+shop) {
				t.Errorf("%s lacks the data of its shop: %v", file, err)
			}
		}
	}

	t.Log("a limited user")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob", "--limited"))
	anna.fails("technician or operator", "site", "grant", "bob", "admin", "all", "--project", "office")
	anna.Ctl("site", "grant", "bob", "technician", "wave=pilot", "--project", "office")
	anna.prints(`^bob .* south$`, "site", "users")
	bob.prints(`\ANAME.*\nsouth .*\n\z`, "site", "ls")
	anna.fails("add --limited", "site", "invite", "bob")
	anna.prints("for project office", "site", "grant", "bob", "technician", "south")
	bob.at("south").fails("office", "restart", "service/till")
	anna.Ctl("site", "grant", "bob", "technician", "south", "--project", "*")
	bob.at("south").Ctl("restart", "service/till")
	bob.at("north").fails("no site north that is granted to bob", "get", "nodes")

	t.Log("a shop that does not serve comes first")
	south.Apply(strings.NewReplacer("till", "scales", `1"`, `1", args: [-no-such-flag]`).Replace(till))
	anna.AwaitSaying(`^south .* Failing +No .*\nnorth .* Healthy +Yes `, "site", "ls")

	t.Log("a revocation misses a shop")
	south.KillWarren()
	anna.AwaitSaying(`^south +Silent`, "site", "ls")
	anna.fails("1 of 2 sites: south", "site", "revoke", "bob", "all")
	south.Start("run")
	anna.AwaitSaying(`(?s)^south +Connected.*site revoke bob south$`, "site", "ls")
	anna.at("south").AwaitSaying("deleted user/bob", "audit")
	anna.AwaitSaying("no user bob", "site", "revoke", "bob", "south")
	if r := anna.Try("site", "users"); !r.OK() || r.Stderr != "" {
		t.Errorf("site users: %v, want no warning:\n%s", r.Err, r.Stderr)
	}
}

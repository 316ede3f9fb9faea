//go:build e2e

package node

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

const shopsExample = "../../manifests/examples/shops"

// shopsOffice receives the messages of shops, and checks their signatures.
type shopsOffice struct {
	t      *testing.T
	mu     sync.Mutex
	alerts map[string][]v1.Alert // by site
	bodies []byte
}

func officeKeyOf(site string) string { return "office-key-of-" + site }

func (o *shopsOffice) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var message struct {
		Data struct {
			Site   string
			Alerts []v1.Alert
		}
	}
	body, err := io.ReadAll(r.Body)
	if err != nil || json.Unmarshal(body, &message) != nil {
		o.t.Errorf("head office got %q, %v", body, err)
	}
	mac := hmac.New(sha256.New, []byte(officeKeyOf(message.Data.Site)))
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
	if r.Header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)) {
		o.t.Errorf("the signature is wrong: %s", body)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.alerts[message.Data.Site], o.bodies = append(o.alerts[message.Data.Site], message.Data.Alerts...), append(o.bodies, body...)
}

// heard returns the alerts of a site about its source.
func (o *shopsOffice) heard(site string) []v1.Alert {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.alerts[site]), func(a v1.Alert) bool { return a.Topic != v1.TopicSource })
}

// shop is a cluster of one node.
type shop struct {
	*harness.Node
	key    sopstest.Key
	office string // the URL at which it reaches head office and the repository
}

func newShop(t *testing.T, c *harness.Cluster, name string, office http.Handler) *shop {
	t.Helper()
	s := &shop{Node: c.Add(name), key: sopstest.NewKey(t)}
	s.StartAlone()
	s.office = "http://" + s.Serve("127.0.0.1:0", office)
	return s
}

// secrets returns the encrypted file of the shop.
func (s *shop) secrets(key sopstest.Key, password string) map[string]string {
	plain := fmt.Sprintf("DB_PASSWORD='%s'\nOFFICE_URL=%s/hook\nOFFICE_KEY=%s\n", password, s.office, officeKeyOf(s.Name))
	return map[string]string{"sites/" + s.Name + "/secrets.env": key.Encrypt(s.T, "secrets.env", plain)}
}

// awaitEnv waits until the till runs with these variables, and returns all that it has.
func (s *shop) awaitEnv(want ...string) (env string) {
	s.T.Helper()
	s.Await(fmt.Sprintf("the till of %s has %q", s.Name, want), func() bool {
		a := s.Visit("http://" + s.Address.Addr().String() + ":8080/env") // empty while it is replaced
		env = a.Body
		return !slices.ContainsFunc(want, func(v string) bool { return !strings.Contains(env, v+"\n") })
	})
	return env
}

func databaseURL(password string) string {
	return "DATABASE_URL=postgres://till:" + password + "@db/till"
}

// checkHidden fails if a text is in the log or the data directory of a node, or in what users can read.
func checkHidden(w *harness.Node, secret string) {
	w.T.Helper()
	shown := w.Log() + w.Ctl("audit") +
		w.Ctl("get", "services,tasks,configs,secrets,sets,gitsources,bundles,notifications,events", "-o", "yaml")
	if strings.Contains(shown, secret) {
		w.T.Errorf("%s shows %s", w.Name, secret)
	}
	searched := 0
	err := filepath.WalkDir(w.DataDir, func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			data, _ := os.ReadFile(name) // the node may have removed it
			if searched += bytes.Count(data, []byte("warren.io/hello")); bytes.Contains(data, []byte(secret)) {
				w.T.Errorf("%s has %s", name, secret)
			}
		}
		return nil
	})
	if err != nil || searched == 0 {
		w.T.Errorf("the search of %s has found no manifest: %v", w.DataDir, err)
	}
}

// TestShops runs three sites from the example repository as its README says. One of them fails twice, and head office hears of it.
func TestShops(t *testing.T) {
	t.Parallel()
	repo, office := gittest.Serve(t, nil), &shopsOffice{t: t, alerts: map[string][]v1.Alert{}}
	server, err := url.Parse(repo.URL)
	if err != nil || os.CopyFS(repo.Work, os.DirFS(shopsExample)) != nil {
		t.Fatal("cannot copy the example", err)
	}
	mux := http.NewServeMux()
	mux.Handle("/hook", office)
	mux.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: server.Host}))
	c := harness.New(t)
	north, south, harbour := newShop(t, c, "north", mux), newShop(t, c, "south", mux), newShop(t, c, "harbour", mux)
	shops := []*shop{north, south, harbour}
	password := func(s *shop) string { return "hunter2-$x-" + s.Name }
	for _, s := range shops {
		repo.Commit(s.secrets(s.key, password(s)))
	}
	replace := func(name, from, to string) string {
		text, err := os.ReadFile(filepath.Join(repo.Work, name))
		if err != nil || !bytes.Contains(text, []byte(from)) {
			t.Fatalf("%s lacks %q: %v", name, from, err)
		}
		return repo.Commit(map[string]string{name: strings.ReplaceAll(string(text), from, to)})
	}
	replace("base/office.yaml", "delay: 30s", "delay: 1s")
	replace("base/till/compose.yaml", "restart: always", "restart: always\n    deploy: {update_config: {monitor: 1s}}")
	for _, s := range shops {
		s.AwaitReady()
		s.Ctl("image", "import", artifacts.HelloTar)
		s.Ctl("create", "secret", "site-key", "--from-literal", "age.agekey="+s.key.Private)
		s.Ctl("create", "secret", "login", "--from-literal", "username=anna", "--from-literal", "password=secret")
		s.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: shop}\nspec: {url: %q, path: sites/%s, prune: true, "+
			"interval: 1h, credentials: login, decryption: {secret: site-key}}", s.office+server.Path, s.Name))
	}
	for _, s := range shops {
		s.Ctl("gitops", "sync", "shop", "--wait")
	}
	north.awaitEnv("SHOP=north", "CURRENCY=EUR", databaseURL(password(north)))
	south.awaitEnv("SHOP=south", "CURRENCY=CHF", databaseURL(password(south)))
	harbour.awaitEnv("SHOP=harbour", "HOURS=0-24", databaseURL(password(harbour)))

	hears := func(n int, what v1.AlertType, words ...string) {
		t.Helper()
		south.Await(fmt.Sprintf("head office hears of %s %q", what, words), func() bool { return len(office.heard("south")) >= n })
		a := office.heard("south")[n-1]
		t.Logf("head office hears: %+v", a)
		contains(t, "the alert", fmt.Sprint(a.Type, " ", a.Reason, " ", a.Message, " ", a.Revision), append(words, string(what))...)
	}
	syncFails := func(words ...string) {
		t.Helper()
		r := south.Try("gitops", "sync", "shop", "--wait")
		if contains(t, "gitops sync", r.Text(), words...); r.Code == 0 {
			t.Errorf("gitops sync succeeds: %+v", r)
		}
		t.Logf("gitops sync: %s%s", r.Out, r.Stderr)
	}

	// A commit for all shops, whose patch breaks the till in the south. That goes back to the commit before.
	repo.Commit(map[string]string{"sites/south/till.yaml": "services: {till: {command: [--exit, '3']}}\n"})
	replace("sites/south/kustomization.yaml", "values:", "patches: [{path: till.yaml}]\nvalues:")
	broken := replace("base/till/compose.yaml", "      SHOP:", "      SEASON: winter\n      SHOP:")
	north.Ctl("gitops", "sync", "shop")
	harbour.Ctl("gitops", "sync", "shop")
	syncFails("till")
	hears(1, v1.AlertFailure, broken, "till")
	if env := south.awaitEnv("SHOP=south", databaseURL(password(south))); strings.Contains(env, "SEASON") {
		t.Errorf("the south runs a part of the commit that has failed:\n%s", env)
	}
	for _, s := range []*shop{north, harbour} {
		s.Ctl("gitops", "sync", "shop", "--wait")
		s.awaitEnv("SEASON=winter")
	}

	// The repair comes with a new password, for a key that the shop does not have yet.
	next := sopstest.NewKey(t)
	replace("sites/south/kustomization.yaml", "patches: [{path: till.yaml}]\n", "")
	repaired := repo.Commit(south.secrets(next, "hunter2-new"))
	syncFails("sites/south/secrets.env", "is encrypted for "+next.Public, "secret site-key has the key for "+south.key.Public)
	hears(2, v1.AlertFailure, repaired, "is encrypted for "+next.Public)
	south.awaitEnv("SHOP=south", databaseURL(password(south)))
	south.Ctl("create", "secret", "site-key", "--overwrite", "--from-literal", "age.agekey="+next.Private)
	south.awaitEnv("SEASON=winter", databaseURL("hunter2-new"))
	hears(3, v1.AlertRecovery)

	for _, s := range shops {
		checkHidden(s.Node, "hunter2")
	}
	office.mu.Lock()
	defer office.mu.Unlock()
	if len(office.alerts) != 1 || bytes.Contains(office.bodies, []byte("hunter2")) {
		t.Errorf("head office got more than the alerts of the south: %s", office.bodies)
	}
}

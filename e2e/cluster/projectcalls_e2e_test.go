//go:build e2e

package cluster

import (
	"archive/tar"
	"bufio"
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/browser"
	"warren.io/warren/e2e/harness"
)

// colleague is an operator who is limited to the project shop. Nothing that it is told may name the project blog.
type colleague struct{ developer }

func (c colleague) args(command string) []string {
	return append([]string{"--config", filepath.Join(c.home, "config.yaml"), "--context", "shop"}, strings.Fields(command)...)
}

func (c colleague) ctl(allowed bool, command, want string) string {
	c.T.Helper()
	r := c.Try(c.args(command)...)
	said := r.Text()
	leaks := strings.Contains(said, "blog") && !strings.Contains(command, "blog")
	if r.OK() != allowed || !strings.Contains(said, want) || leaks || strings.Contains(said, "set-role") {
		c.T.Errorf("%s: %v, want allowed = %v and %q:\n%.2000q", command, r.Err, allowed, want, said)
	}
	return r.Out
}

func (c colleague) file(name, text string) string {
	c.T.Helper()
	name = filepath.Join(c.home, name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		c.T.Fatal(err)
	}
	return name
}

const projectWithData = `{apiVersion: warren.io/v1, kind: Volume, metadata: {name: %[1]s-data}, spec: {retain: Keep}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: %[1]s-web},
  spec: {image: "%[1]s/web:%[2]d", mounts: [{path: /data, volume: %[1]s-data}], update: {monitor: 1s, minHealthyTime: 1s}}}`

// TestLimitedOperatorUsesTheVerbs has a limited operator work beside another project on a real node.
func TestLimitedOperatorUsesTheVerbs(t *testing.T) {
	t.Parallel()
	installClients(t)
	m := harness.New(t).Add("m")
	m.StartCluster()
	random := rand.New(rand.NewPCG(1, 0))
	private, _ := largeImage(t, random, 300<<10)
	m.Ctl("image", "import", "--name", "blog/web:1", private)
	m.Apply(fmt.Sprintf(projectWithData, "blog", 1), "--set", "blog", "--wait")
	m.Ctl("volume", "snapshot", "blog-data", "first")
	sam := colleague{newDeveloper(m, "ci", v1.RoleOperator)} // who pushes
	m.Ctl("user", "set-role", "ci", "operator", "--project", "shop")
	token := m.Ctl("token", "create", "--role", "operator", "--project", "shop", "--user", "sam")
	sam.ctl(true, "login "+m.APIAddress()+" --token "+token, "")

	own, _ := largeImage(t, random, 300<<10)
	sam.usesImages(own, private)
	for version := 1; version <= 2; version++ {
		sam.ctl(true, "apply --set shop --wait -f "+sam.file("shop.yaml", fmt.Sprintf(projectWithData, "shop", version)), "shop-web")
	}
	sam.usesTasks()
	sam.opensThePage()
	sam.usesVolumes()
	if out := m.Ctl("volume", "snapshots", "blog-data"); !strings.Contains(out, "first") {
		t.Errorf("the other project has lost its snapshot:\n%s", out)
	}
}

const projectOnWorker = `{apiVersion: warren.io/v1, kind: Volume, metadata: {name: %[1]s-data}}
---
{apiVersion: warren.io/v1, kind: Service, metadata: {name: %[1]s-web},
  spec: {image: "%[1]s/web:1", mounts: [{path: /data, volume: %[1]s-data}], placement: {constraints: [node.role == worker]}}}`

// TestLimitedOperatorOnAWorker has the manager pass the calls of a limited operator on to a node that knows no users.
func TestLimitedOperatorOnAWorker(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	random := rand.New(rand.NewPCG(2, 0))
	private, _ := largeImage(t, random, 1<<10)
	own, _ := largeImage(t, random, 1<<10)
	m.Ctl("image", "import", "--all", "--name", "blog/web:1", private)
	m.Apply(fmt.Sprintf(projectOnWorker, "blog"), "--set", "blog", "--wait")
	m.Ctl("volume", "snapshot", "blog-data", "first")
	sam := colleague{developer{m, "sam", t.TempDir()}}
	token := m.Ctl("token", "create", "--role", "operator", "--project", "shop", "--user", "sam")
	sam.ctl(true, "login "+m.APIAddress()+" --token "+token, "")

	sam.ctl(true, "image import --all --name shop/web:1 "+own, "imported")
	sam.ctl(true, "apply --set shop --wait -f "+sam.file("shop.yaml", fmt.Sprintf(projectOnWorker, "shop")), "shop-web")
	if nodes := sam.ctl(true, "get tasks -o jsonpath={.items[*].spec.node}", ""); strings.TrimSpace(nodes) != "w" {
		t.Fatalf("the project's tasks are on %q, want one on the worker", nodes)
	}
	sam.ctl(true, "logs service/shop-web", "listening")
	sam.ctl(true, "exec shop-web-1-1 -- /hello -ask 8080", "")
	sam.ctl(true, "top tasks", "shop-web-1-1")
	for _, command := range []string{"top nodes", "get all", "get images", "events", "describe node/w", "volume kept"} {
		sam.ctl(true, command, "")
	}

	sam.ctl(true, "cp "+sam.file("note", "before")+" shop-web-1-1:/data/note", "")
	sam.ctl(true, "volume snapshot shop-data one", "")
	sam.ctl(true, "cp "+sam.file("note", "after")+" shop-web-1-1:/data/note", "")
	sam.ctl(true, "volume restore shop-data one", "")
	sam.ctl(true, "volume export shop-data -o -", "before")

	for _, command := range []string{"logs blog-web-1-1", "exec blog-web-1-1 -- /hello -ask 8080", "cp blog-web-1-1:/hello -",
		"volume snapshots blog-data --node w", "volume snapshot blog-data", "volume restore blog-data first",
		"image import --all --name blog/web:1 " + own, "image rm blog/web:1 --node w", "node logs w"} {
		sam.ctl(false, command, "")
	}

	stack := sam.file("stack.yaml", `{services: {db: {image: "shop/web:1", scale: 0, volumes: ["data:/data"]}}, volumes: {data: {}}}`)
	sam.ctl(true, "apply --set shop-prod -f "+stack, "")
	sam.ctl(true, "compose -p shop down -v", "volume/shop-data deleted")
	sam.ctl(true, "get service/db volume/data --project shop-prod", "shop-prod-data")
	sam.ctl(true, "compose -p shop-prod down -v", "volume/shop-prod-data deleted")
	m.Await("the worker keeps no data", func() bool { return !strings.Contains(m.Ctl("volume", "kept"), "shop-data") })
	if out := m.Ctl("volume", "snapshots", "blog-data"); !strings.Contains(out, "first") {
		t.Errorf("the other project has lost its snapshot:\n%s", out)
	}
}

func (c colleague) usesImages(own, private string) {
	c.ctl(false, "image import "+artifacts.HelloTar, "is not one of the project shop")
	c.ctl(false, "image import --name blog/web:1 "+own, "is not one of the project shop")
	c.ctl(true, "image import --all --name shop/web:1 "+own, "imported")
	c.ctl(true, "image tag shop/web:1 shop-web:1", "")
	c.ctl(true, "image pin shop-web:1", "")
	c.ctl(true, "image unpin shop-web:1", "")
	c.ctl(true, "image rm shop-web:1", "")
	c.ctl(true, "image list", "shop/web:1")
	c.ctl(true, "get images", "shop/web:1")
	c.ctl(false, "image tag blog/web:1 shop/taken:1", "is not shared with the project shop")
	c.ctl(false, "image rm blog/web:1", "is not one of the project shop")

	at := "docker://" + c.APIAddress()
	c.must("skopeo", "copy", "docker-archive:"+own, at+"/shop/web:2")
	c.must("skopeo", "copy", at+"/shop/web:1", "dir:"+filepath.Join(c.home, "pulled"))
	c.refused("is not one of the project shop", "skopeo", "copy", "docker-archive:"+own, at+"/blog/web:1")
	c.refused("not found", "skopeo", "inspect", at+"/blog/web:1")

	// An archive whose manifest names layers that only the node has, as one of the project itself may.
	olga := newDeveloper(c.Node, "olga", v1.RoleOperator)
	for project, allowed := range map[string]bool{"shop": true, "blog": false} {
		dir := filepath.Join(c.T.TempDir(), "layout")
		olga.must("skopeo", "copy", "--preserve-digests", at+"/"+project+"/web:1", "oci:"+dir+":1")
		c.ctl(allowed, "image import --name shop/thin:1 "+c.file("thin.tar", withoutLayers(c.T, dir)), "")
	}
	c.ctl(true, "image import --name shop/copy:1 "+private, "imported") // whoever has the content may use it
}

// withoutLayers returns an archive with the small files of a directory.
func withoutLayers(t testing.TB, dir string) string {
	t.Helper()
	blobs, _ := filepath.Glob(filepath.Join(dir, "blobs/sha256/*"))
	for _, name := range blobs {
		if info, err := os.Stat(name); err == nil && info.Size() > 100<<10 {
			_ = os.Remove(name)
		}
	}
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := w.AddFS(os.DirFS(dir)); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return b.String()
}

func (c colleague) usesTasks() {
	for command, want := range map[string]string{
		"logs service/shop-web":                    "listening",
		"logs service/shop-web --all":              "shop-web-1-1",
		"logs service/shop-web --revision 1":       "listening",
		"exec shop-web-1-2 -- /hello -ask 8080":    "",
		"top tasks":                                "shop-web-1-2",
		"top nodes":                                "m",
		"events":                                   "shop-web",
		"why service/shop-web":                     "shop-web",
		"describe service/shop-web":                "shop/web:2",
		"describe task/shop-web-1-2":               "shop-web",
		"describe node/m":                          "shop-web",
		"network ls":                               "shop-default",
		"network reach service/shop-web 192.0.2.9": "yes",
		"rollout history service/shop-web":         "shop/web:1",
		"get all":                                  "shop-web",
		"debug shop-web-1-2 --image shop/web:1 -- /hello -ask 8080": "",
		"run --rm shop/web:1 -lines 1 -exit 0":                      "",
	} {
		c.ctl(true, command, want)
	}
	c.ctl(true, "cp "+c.file("note", "mine")+" shop-web-1-2:/data/note", "")
	c.ctl(true, "cp shop-web-1-2:/data/note -", "mine")
	for _, command := range []string{"logs blog-web-1-1", "logs service/blog-web --all", "exec blog-web-1-1 -- /hello -ask 8080",
		"cp blog-web-1-1:/hello -", "why service/blog-web", "debug blog-web-1-1 --image shop/web:1", "debug node/m --image shop/web:1",
		"node logs m", "port-forward blog-web-1-1 8080"} {
		c.ctl(false, command, "")
	}

	forward := c.Begin(c.args("port-forward service/shop-web 18080:8080")...)
	c.Await("the forwarded port answers", func() bool { return c.firstLine("http://127.0.0.1:18080/healthz", "", "ok") != "" })
	forward.Stop(os.Kill)
	c.ctl(true, "rollout undo service/shop-web --wait", "")
	c.ctl(true, "restart service/shop-web --wait", "")
}

// firstLine returns the first line of an answer that has a text, or "".
func (c colleague) firstLine(url, token, want string) string {
	r, _ := http.NewRequestWithContext(c.T.Context(), http.MethodGet, url, nil)
	r.Header.Set("Authorization", "Bearer "+token)
	web := c.HTTP()
	web.Transport = &http.Transport{DisableKeepAlives: true, DialContext: c.Dial}
	answer, err := web.Do(r)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	lines := bufio.NewScanner(answer.Body)
	for lines.Buffer(nil, 1<<20); lines.Scan(); {
		if strings.Contains(lines.Text(), want) {
			return lines.Text()
		}
	}
	return ""
}

func (c colleague) opensThePage() {
	ui, err := browser.StartUI(c.Program(c.Binary("warrenctl"), c.args("ui --no-browser")...))
	if err != nil {
		c.T.Fatal(err)
	}
	defer func() { _ = ui.Stop() }()
	overview := c.firstLine(ui.Origin+"/-/page?url=/", ui.Token, "/services")
	site := regexp.MustCompile(`/[^/"]+/services`).FindString(overview)
	for _, page := range []string{site, site + "/shop-web", filepath.Dir(site) + "/nodes/m"} {
		if html := c.firstLine(ui.Origin+"/-/page?url="+page, ui.Token, "shop-web"); html == "" || strings.Contains(html, "blog") {
			c.T.Errorf("page %q: %s", page, html)
		}
	}
}

func (c colleague) usesVolumes() {
	phrase, backup := " --passphrase-file "+c.file("phrase", "correct horse battery\n"), filepath.Join(c.home, "data.volume")
	c.ctl(true, "volume snapshot shop-data one", "")
	c.ctl(true, "volume snapshots shop-data", "one")
	c.ctl(true, "volume restore shop-data one", "")
	c.ctl(true, "volume rm shop-data@one", "")
	c.ctl(true, "volume backup shop-data -o "+backup+phrase, "")
	onNode := regexp.MustCompile(`/\S+\.volume`).FindString(c.ctl(true, "volume backup shop-data --to-node m"+phrase, ""))
	c.ctl(true, "volume verify m:"+onNode+phrase, "")
	c.ctl(false, "volume backup shop-data --to-directory /mnt"+phrase, "")
	c.ctl(true, "volume restore shop-data --from "+backup+phrase, "")
	archive := filepath.Join(c.home, "data.tar")
	c.ctl(true, "volume export shop-data -o "+archive, "")
	c.ctl(true, "volume import shop-copy "+archive, "")
	c.ctl(true, "volume export shop-copy -o -", "mine")
	c.ctl(true, "delete volume/shop-copy", "")
	var kept string
	c.Await("the data is kept", func() bool {
		kept = regexp.MustCompile(`shop-copy-\d+`).FindString(c.ctl(true, "volume kept", ""))
		return kept != ""
	})
	c.ctl(true, "volume rm --kept "+kept, "")
	for _, command := range []string{"volume snapshots blog-data", "volume snapshot blog-data", "volume rm blog-data@first",
		"volume restore blog-data first", "volume export blog-data -o -", "volume import blog-data " + archive} {
		c.ctl(false, command, "")
	}
}

// TestLimitedOperatorsAtTwoManagers has two of them ask for one host, and for the last of a ceiling, at the same moment.
func TestLimitedOperatorsAtTwoManagers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2 := c.Add("m1"), c.Add("m2")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2")
	m1.AwaitQuorum(m1, m2)
	var operators [2]colleague
	for i, m := range []*harness.Node{m1, m2} {
		operators[i] = colleague{developer{m, "at-" + m.Name, t.TempDir()}}
		token := m.Ctl("token", "create", "--role", "operator", "--project", "shop,cafe", "--user", "at-"+m.Name)
		operators[i].ctl(true, "login "+m.APIAddress()+" --token "+token, "")
	}
	oneWins := func(refusal string, manifests ...string) {
		t.Helper()
		var both sync.WaitGroup
		var said [2]string
		var errs [2]error
		for i, o := range operators {
			args := o.args("apply -f " + o.file("race.yaml", manifests[i]))
			both.Go(func() {
				r := o.Try(args...)
				said[i], errs[i] = r.Stderr, r.Err
			})
		}
		both.Wait()
		if (errs[0] == nil) == (errs[1] == nil) || !strings.Contains(said[0]+said[1], refusal) {
			t.Errorf("got %v: %q, want one success and one %q", errs, said, refusal)
		}
	}
	const head = "{apiVersion: warren.io/v1, "
	const ingress = head + "kind: Ingress, metadata: {name: %s-%d}, spec: {rules: [{host: h%[2]d.example.org, path: /%[1]s, service: %[1]s-web, port: 80}]}}"
	const job = head + "kind: Job, metadata: {name: shop-%s%d}, spec: {image: shop/a:1, suspend: true, resources: {limits: {memory: 64Mi}}}}"
	for round := 1; round <= number("ROUNDS", 5); round++ {
		oneWins("is taken", fmt.Sprintf(ingress, "shop", round), fmt.Sprintf(ingress, "cafe", round))
		m1.Apply(fmt.Sprintf(head+"kind: Project, metadata: {name: shop}, spec: {limits: {memory: %dMi}}}", 64*round))
		oneWins("would add up", fmt.Sprintf(job, "a", round), fmt.Sprintf(job, "b", round))
	}
}

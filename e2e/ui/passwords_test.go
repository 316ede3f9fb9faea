//go:build e2e

package ui

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

// garden is a site in which a password is planted by each route, and later changed.
type garden struct {
	*desk
	manager *harness.Node
	dir     string
	repo    *gittest.Server
	key     sopstest.Key
	version int
	// planted has all passwords so far, and delivered those of this version that tasks have to get.
	planted, delivered []string
}

// TestPasswordsReachNoReader plants passwords by all routes that users have, changes them, and searches all that the
// readers can get for both values.
func TestPasswordsReachNoReader(t *testing.T) {
	t.Parallel()
	g := newGarden(t)
	readers := []reader{g.newReader("viewer"), g.newReader("technician"), g.newReader("metrics")}
	start := g.revision()
	for g.version = 1; g.version <= 2; g.version++ {
		g.delivered = nil
		g.plantByFiles(readers)
		g.plantByGit()
		g.plantByPage()
		g.Await("the tasks have their passwords", g.areDelivered)
	}
	g.manager.Await("the addresses have been tried", func() bool {
		return strings.Contains(g.manager.Get("/v1/gitsources/private").Body, "refused")
	})

	t.Log("the search finds what an admin may read, also in base64")
	addresses := g.manager.Ctl("get", "notifications,logtargets,gitsources", "-o", "yaml")
	for _, text := range []string{addresses, base64.StdEncoding.EncodeToString([]byte(addresses))} {
		if found := g.find(text); len(found) < 4 {
			t.Errorf("an admin finds only %q", found)
		}
	}

	for _, r := range readers {
		r.readObjects()
		r.readRoutes()
		r.readHistory(start)
		r.readDockerSocket()
		g.search("the bundle of "+r.role, g.bundle(r.run), r.proof("shop-web"))
	}
	asAdmin := func(args ...string) string { return g.manager.Ctl(args...) }
	g.search("the bundle of an admin", g.bundle(asAdmin), plainText(2))
	g.search("the audit log", asAdmin("audit"), "notification/office")
	g.search("the node's log", g.manager.Log(), "shop-web")
	g.readAsNextInBrowser()
}

func newGarden(t *testing.T) *garden {
	c := harness.New(t)
	m := c.Add("m")
	g := &garden{manager: m, dir: t.TempDir(), repo: gittest.Serve(t, nil), key: sopstest.NewKey(t)}
	g.write(map[string]string{"age.key": g.key.Private})
	m.Env = append(m.Env, "SOPS_AGE_KEY_FILE="+g.path("age.key"))
	m.StartManager("--allow-host-path", g.repo.Work)
	m.ImportImage(m)
	m.Ctl("create", "secret", "site-key", "--from-file", g.path("age.key"))
	publish(m)
	g.desk = newVisitor(c.Add("laptop"), m)
	g.Env = append(g.Env, "SOPS_AGE_KEY_FILE="+g.path("age.key"), "WARREN_SERVER=")
	g.enter(m, "anna", "--role", "operator")
	return g
}

func (g *garden) path(name string) string { return filepath.Join(g.dir, name) }

func (g *garden) write(files map[string]string) {
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(g.path(name)), 0o700); err != nil {
			g.T.Fatal(err)
		}
		if err := os.WriteFile(g.path(name), []byte(text), 0o600); err != nil {
			g.T.Fatal(err)
		}
	}
}

// token returns a new password that no task gets. It is short enough to be quoted in events.
func (g *garden) token(route string) string {
	text := fmt.Sprintf("pw-%s-%d", route, g.version)
	g.planted = append(g.planted, text)
	return text
}

// password returns a new password for a task.
func (g *garden) password(route string) string {
	g.delivered = append(g.delivered, g.token(route))
	return g.delivered[len(g.delivered)-1]
}

// plainText is the value of a variable that is written in a Compose file. Viewers may read it, so it proves a search.
func plainText(version int) string { return fmt.Sprint("plain-text-", version) }

const quickUpdate = "deploy: {update_config: {monitor: 100ms}}"

func (g *garden) composeFiles() map[string]string {
	return map[string]string{
		"shop/compose.yaml": `services:
  web:
    image: warren.io/hello:1
    command: [-rows, "/tmp/${IN_COMMAND}"]
    environment: {A: "${IN_DOTENV}", B: "postgres://shop:${IN_PART}@db", C: "${IN_SHELL}", PLAIN: ` + plainText(g.version) + `}
    env_file: [web.env, sops.env]
    secrets: [file]
    volumes: ["./private.conf:/etc/private.conf:ro"]
    ` + quickUpdate + `
secrets: {file: {file: secret.txt}}
`,
		"shop/.env": fmt.Sprintf("IN_DOTENV=%s\nIN_PART=%s\nIN_COMMAND=%s\n",
			g.password("dotenv"), g.password("part"), g.password("command")),
		"shop/web.env":      "D=" + g.password("envfile") + "\n",
		"shop/sops.env":     g.key.Encrypt(g.T, "sops.env", "E="+g.password("sops")+"\n"),
		"shop/secret.txt":   g.password("secrets"),
		"shop/private.conf": g.password("bind"),
	}
}

func (g *garden) kubernetesFile() string {
	data := base64.StdEncoding.EncodeToString([]byte(g.password("kube-data")))
	return fmt.Sprintf(`apiVersion: v1
kind: Secret
metadata:
  name: till
  annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"data": {"A": "%[1]s"}}'}
data: {A: %[1]s}
stringData: {B: %[2]s}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: till}
spec:
  selector: {matchLabels: {app: till}}
  template:
    metadata: {labels: {app: till}}
    spec:
      containers:
      - name: till
        image: warren.io/hello:1
        envFrom: [{secretRef: {name: till}}]
        env: [{name: C, valueFrom: {secretKeyRef: {name: till, key: B}}}, {name: PLAIN, value: %[3]s}]
`, data, g.password("kube-string"), plainText(g.version))
}

// addressesFile has tokens in addresses at which nothing listens, so that there are errors which could quote them.
func (g *garden) addressesFile() string {
	const nobody = "127.0.0.1:9"
	return object("Notification", "office", fmt.Sprintf(`{site: north, delay: 1s, url: "http://%[1]s/%[2]s",
  heartbeat: {every: 1s, url: "http://%[1]s/%[3]s"}}`, nobody, g.token("hook"), g.token("heartbeat"))) +
		object("LogTarget", "office", fmt.Sprintf(`{site: north, url: "http://%s/%s"}`, nobody, g.token("logs"))) +
		object("GitSource", "private", fmt.Sprintf(`{url: "http://%s@%s/a.git"}`, g.token("git-url"), nobody))
}

// plantByFiles searches what diff and apply print on the way, since that ends up in the logs of CI jobs.
func (g *garden) plantByFiles(readers []reader) {
	g.write(g.composeFiles())
	g.write(map[string]string{"till.yaml": g.kubernetesFile(), "addresses.yaml": g.addressesFile()})
	inShell := "IN_SHELL=" + g.password("shell")
	g.Env, g.manager.Env = append(g.Env, inShell), append(g.manager.Env, inShell)
	for name, changed := range map[string]string{"shop": "shop-web", "till.yaml": "till", "addresses.yaml": "logtarget/office"} {
		for _, r := range readers {
			g.search("the diff of "+r.role, r.run("diff", "-f", g.path(name)), "")
		}
		for _, verb := range []string{"diff", "apply"} {
			r := g.manager.Try(verb, "-f", g.path(name))
			if verb == "apply" && !r.OK() {
				g.T.Fatalf("apply %s: %v", name, r)
			}
			g.search(verb+" of "+name, r.Text(), changed)
		}
	}
}

func (g *garden) plantByGit() {
	g.repo.Commit(map[string]string{
		"compose.yaml": "name: prices\nservices: {web: {image: 'warren.io/hello:1', env_file: [web.env, sops.env], " +
			"environment: {A: '${IN_DOTENV}'}, " + quickUpdate + "}}\n",
		".env":     "IN_DOTENV=" + g.password("git-dotenv") + "\n",
		"web.env":  "B=" + g.password("git-envfile") + "\n",
		"sops.env": g.key.Encrypt(g.T, "sops.env", "C="+g.password("git-sops")+"\n"),
	})
	if g.version == 1 {
		g.manager.Apply(object("GitSource", "prices", fmt.Sprintf("{url: %q, interval: 1h, decryption: {secret: site-key}}", "file://"+g.repo.Work)))
		return
	}
	r := g.manager.Try("gitops", "diff", "prices") // which also stays in the status
	g.search("gitops diff", r.Text(), "prices-web")
	g.manager.Ctl("gitops", "sync", "prices")
}

// plantByPage also leaves a draft behind.
func (g *garden) plantByPage() {
	g.open(pageURL + "/cluster/services")
	g.click(`[data-deploy=""]`)
	g.fill("#deploy-project input", "blog")
	g.fill("#deploy-text", "services: {web: {image: 'warren.io/hello:1', env_file: web.env, environment: {A: '${TYPED}', B: '${IN_DOTENV}'},\n"+
		"  volumes: ['./private.conf:/etc/private.conf:ro'], "+quickUpdate+"}}\n")
	for name, text := range map[string]string{
		".env": "IN_DOTENV=" + g.password("page-dotenv"), "web.env": "C=" + g.password("page-envfile"), "private.conf": g.password("page-bind"),
	} {
		g.upload(name, text)
		g.sees("#deploy-files", " "+regexp.QuoteMeta(name))
	}
	g.click("#deploy-preview")
	g.holds("document.activeElement.ariaLabel === 'Value of TYPED'")
	g.paste(g.password("page-typed"))
	g.click("#deploy-preview")
	g.sees("#deploy-diff", "blog-web")
	g.search("the preview of the page", g.text("#deploy-diff, #deploy-remarks, #deploy-command"), "blog-web")
	g.click("#deploy-confirm")
	g.sees("#runs .run:last-child", "Exit code 0$")
	if g.version == 2 {
		g.open(pageURL + "/cluster/services")
		g.click(`[data-deploy=""]`)
		g.fill("#deploy-text", "services: {db: {environment: {PASSWORD: "+g.token("page-draft")+"}}}")
		g.holds("JSON.stringify(localStorage).includes('pw-page-draft')")
	}
}

// areDelivered looks into the node's processes, and into the files that it keeps in memory for them.
func (g *garden) areDelivered() bool {
	all := g.manager.Run("", "grep", "-rhao", "pw-[a-z-]*[0-9]", filepath.Join(g.manager.RunDir, "secrets")).Out
	processes, _ := g.manager.Processes() // the next attempt may succeed
	for _, p := range processes {
		environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
		if len(p.Args) > 0 && strings.Contains(p.Args[0], "hello") {
			all += string(environ) + strings.Join(p.Args, " ")
		}
	}
	g.delivered = slices.DeleteFunc(g.delivered, func(password string) bool { return strings.Contains(all, password) })
	return len(g.delivered) == 0
}

// find returns the passwords in a text, each with its surroundings. They may be in base64, at any offset.
func (g *garden) find(text string) (found []string) {
	for _, password := range g.planted {
		forms := []string{password}
		for before := range 3 {
			code := base64.RawStdEncoding.EncodeToString(append(make([]byte, before), password...))
			forms = append(forms, code[(before*8+5)/6:(before+len(password))*8/6])
		}
		for _, form := range forms {
			if i := strings.Index(text, form); i >= 0 {
				found = append(found, password+" in: "+text[max(i-150, 0):min(i+50, len(text))])
				break
			}
		}
	}
	return found
}

// search fails for each password in a text, and if that lacks the proof that it was read at all.
func (g *garden) search(what, text, proof string) {
	g.T.Helper()
	for _, found := range g.find(text) {
		g.T.Errorf("%s has %s", what, found)
	}
	if !strings.Contains(text, proof) {
		g.T.Errorf("%s lacks %s: %.1000s", what, proof, text)
	}
}

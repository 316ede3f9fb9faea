//go:build e2e

package ui

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// reader fetches all that a role can get in a garden. Kinds and routes come from the product's own tables.
type reader struct {
	*garden
	role, credential string
}

func (g *garden) newReader(role string) reader {
	return reader{g, role, strings.TrimSpace(g.manager.Ctl("token", "create", "--role", role, "--program", role))}
}

// proof returns a text that the role has to find among objects. For a viewer that is a value beside the passwords.
func (r reader) proof(name string) string {
	return map[string]string{"viewer": plainText(2), "technician": name}[r.role]
}

// run returns all that warrenctl prints, also if it is refused.
func (r reader) run(args ...string) string {
	ran := r.Run("", "env", append([]string{"WARREN_CREDENTIAL=" + r.credential, r.Binary("warrenctl")}, args...)...)
	return ran.Text()
}

// names returns the names of all objects of a kind, as an admin lists them.
func (g *garden) names(k *meta.Kind) (all []string) {
	for _, o := range harness.Items[struct{ Metadata struct{ Name string } }](g.manager, k.Plural) {
		all = append(all, o.Metadata.Name)
	}
	return all
}

func (g *garden) revision() int64 {
	var list struct{ Revision int64 }
	if body := g.manager.Get("/v1/nodes").Body; json.Unmarshal([]byte(body), &list) != nil {
		g.T.Fatal(body)
	}
	return list.Revision
}

func (r reader) readObjects() {
	all := r.run("events") + r.run("gitops", "status") + r.run("cluster", "status")
	for _, k := range v1.Kinds {
		names := r.names(k)
		if len(names) == 0 {
			continue
		}
		list := r.run("get", k.Plural, "-o", "yaml")
		if all += list; k == v1.EventKind || !strings.Contains(list, "kind: "+k.Name) {
			continue // each verb below would be refused, or say the same
		}
		all += r.run("get", k.Plural, "-o", "wide") + r.run(append([]string{"describe", k.Plural}, names...)...)
		for _, name := range names {
			all += r.run("why", k.Plural+"/"+name)
			if k == v1.ServiceKind {
				all += r.run("rollout", "history", "service/"+name) + r.run("logs", "service/"+name)
			}
		}
	}
	r.search("warrenctl as "+r.role, all, r.proof("shop-web"))
	if r.role == "metrics" && strings.Contains(all, "kind: ") {
		r.T.Errorf("the credential for metrics reads objects: %.1000s", all)
	}
}

// fetch requests paths of the HTTP API at once, and returns what has arrived of them within some seconds.
func (r reader) fetch(seconds int, paths []string) string {
	dir, config := r.T.TempDir(), "oauth2-bearer = "+r.credential+"\n"
	for i, path := range paths {
		config += fmt.Sprintf("url = \"https://%s%s\"\noutput = %s/%d\n", r.manager.APIAddress(), path, dir, i)
	}
	r.Run(config, "curl", "-skgN", "--noproxy", "*", "--parallel", "-m", fmt.Sprint(seconds), "-K-") // refusals and timeouts are answers, too
	var all strings.Builder
	for i, path := range paths {
		body, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint(i)))
		fmt.Fprintf(&all, "\n%s: %s", path, body)
	}
	return all.String()
}

// readRoutes takes the routes from the reference, which a test of runtime/api/server keeps complete.
func (r reader) readRoutes() {
	reference, err := os.ReadFile("../../cmd/warrenctl/help/api.md")
	if err != nil {
		r.T.Fatal(err)
	}
	paths, routes := map[string]bool{}, regexp.MustCompile("(?m)^\\| `(/\\S+)` \\| GET").FindAllStringSubmatch(string(reference), -1)
	for _, k := range v1.Kinds {
		for _, name := range r.names(k) {
			fill := strings.NewReplacer("{kind}", k.Plural, "{name}", name, "{slot}", "1")
			for _, route := range routes {
				if strings.Contains(route[1], "{kind}") || k == v1.ServiceKind || k == v1.NodeKind {
					paths[fill.Replace(route[1])] = true
				}
			}
		}
	}
	all := r.fetch(30, slices.Sorted(maps.Keys(paths)))
	r.search("the HTTP API as "+r.role, all, cmp.Or(r.proof("shop-web-1"), "warren_leader 1"))
}

// readHistory watches each kind from a revision on, which brings the objects as they were.
func (r reader) readHistory(after int64) {
	var paths []string
	for _, k := range v1.Kinds {
		paths = append(paths, fmt.Sprintf("/v1/%s?watch=true&after=%d", k.Plural, after))
	}
	r.Await("the watches of "+r.role+" have caught up", func() bool {
		all := r.fetch(3, paths)
		r.search("the watches of "+r.role, all, "")
		return strings.Contains(all, r.proof("blog-web")) && (r.role != "viewer" || strings.Contains(all, plainText(1)))
	})
}

func (r reader) readDockerSocket() {
	cmd := r.Program("env", "WARREN_CREDENTIAL="+r.credential, r.Binary("warrenctl"), "docker-socket")
	out, err := cmd.StdoutPipe()
	if err = cmp.Or(err, cmd.Start()); err != nil {
		r.T.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Signal(os.Interrupt), cmd.Wait() }() // it ends with an error in any case
	line, _ := bufio.NewReader(out).ReadString('\n')
	_, socket, isServed := strings.Cut(strings.TrimRight(line, "'\n"), "unix://")
	if isServed == (r.role == "metrics") {
		r.T.Errorf("docker-socket as %s: %q", r.role, line)
	}
	if !isServed {
		return
	}
	get := func(path string) string {
		ran := r.Run("", "curl", "-sS", "-m", "30", "--unix-socket", socket, "http://docker"+path)
		return ran.Text()
	}
	all := get("/containers/json?all=1")
	for _, id := range regexp.MustCompile(`"Id":"(\w+)"`).FindAllStringSubmatch(all, -1) {
		all += get("/containers/"+id[1]+"/json") + get("/containers/"+id[1]+"/logs?stdout=1&stderr=1")
	}
	r.search("the Docker socket as "+r.role, all+get("/info")+get("/networks"), "shop-web")
}

// bundle returns the content of a bug report with all that its flags can add.
func (g *garden) bundle(run func(args ...string) string) string {
	file := filepath.Join(g.T.TempDir(), "report.tar.gz")
	printed := run("debug", "bundle", "--with-env", "--logs", "-o", file)
	content := g.Run("", "tar", "-xzOf", file).Out // a role may get none
	return printed + content
}

// crawl is a script that returns the first frame of each page to which a link leads, and what its editor would open.
const crawl = `(async () => {
	const first = async (path) => {
		const answer = await fetch(path, {headers: {Authorization: 'Bearer ' + localStorage.getItem('token')}});
		let text = '';
		for await (const part of answer.body.pipeThrough(new TextDecoderStream())) if ((text += part).includes('\n')) break;
		return text;
	};
	let all = '';
	const paths = new Set(['/cluster/']);
	for (const url of paths) {
		const frame = await first('/-/page?' + new URLSearchParams({url}));
		all += frame + await first('/-/deploy/start?' + new URLSearchParams({site: 'cluster', of: url.slice('/cluster/'.length)}));
		for (const [, path] of frame.matchAll(/href=\\"(\/cluster\/[^\\?#]*)/g)) paths.add(path);
	}
	return all;
})()`

// readAsNextInBrowser logs a viewer in where Anna has deployed, and has not logged out.
func (g *garden) readAsNextInBrowser() {
	g.enter(g.manager, "victor", "--role", "viewer")
	g.search("the browser's storage", g.eval("JSON.stringify([localStorage, sessionStorage]) + document.documentElement.outerHTML"), "victor")
	g.search("the pages of a viewer", g.eval(crawl), plainText(2))
}

//go:build e2e

package guides

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const mailer = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: shop-mailer}, spec: {image: "shop/web:1", aliases: [mail],
  ports: [{port: 8080}], replicas: %d, resources: {limits: {memory: 48Mi}}, env: [{name: PASSWORD, secret: %s, key: password}]}}`

func TestTeams(t *testing.T) {
	t.Parallel()
	r := newReader(t, "teams")
	n, anna, ben := r.add("n1"), r.add("anna"), r.add("ben")
	for _, laptop := range []*harness.Node{anna, ben} {
		laptop.Env = append(laptop.Env, "WARREN_SERVER=")
	}
	r.write("n1.config", "node-name: n1\nlisten: :7070")
	r.replace("192.0.2.1", n.Address.Addr().String())
	harness.Must(t, r.start(n))
	n.ImportImage(n)
	for _, name := range []string{"shop/web:1", "shop/db:1", "blog/web:1"} {
		n.Ctl("image", "tag", hello, name)
	}
	refuses := func(who *harness.Node, input, command, want string) {
		t.Helper()
		ran := who.Run(input, "sh", "-c", `cd "$0"; warrenctl `+command, r.dir)
		if ran.OK() || !strings.Contains(ran.Stderr, want) {
			t.Errorf("%s: %s: %v, want a refusal with %q:\n%s%s", who.Name, command, ran.Err, want, ran.Out, ran.Stderr)
		}
	}
	prints := func(who *harness.Node, input, command string) string {
		t.Helper()
		ran := who.Run(input, "sh", "-c", `cd "$0"; warrenctl `+command, r.dir).Must()
		return ran.Text()
	}

	r.follow("Invite the teams", "Deploy")
	for _, command := range []string{"get all -o yaml", "get nodes,cluster,events,revisions,vips -o yaml", "get projects", "top tasks", "why shop-web"} {
		if out := prints(anna, "", command); strings.Contains(out, "blog") {
			t.Errorf("anna sees the blog in %s:\n%s", command, out)
		}
	}
	for _, command := range []string{"logs blog-web", "exec blog-web -- /hello -exit=0", "delete service/blog-web", "restart blog-web"} {
		refuses(anna, "", command, "blog-web")
	}
	refuses(anna, "", "apply -f blog.yaml", "is taken")
	refuses(ben, `{apiVersion: warren.io/v1, kind: Service, metadata: {name: blog-two},
  spec: {image: "blog/web:1", ports: [{port: 8080, publish: Host}]}}`, "apply -f -", "port 8080 of the nodes is taken; choose")
	if out := prints(anna, "", "apply -f shop.yaml") + prints(ben, "", "apply -f blog.yaml"); strings.Contains(out, "configured") {
		t.Errorf("the same files change something:\n%s", out)
	}
	prints(anna, "", "exec shop-web -- /hello -connect db:8080 -exit=0")
	for _, task := range harness.Items[v1.Task](n, "tasks") {
		if task.Spec.Service == "blog-web" {
			refuses(anna, "", "exec shop-web -- /hello -exit=0 -connect "+task.Status.Address+":8080", "refused")
		}
	}
	refuses(anna, "", "exec shop-web -- /hello -exit=0 -connect blog-web:8080", "refused")

	refuses(anna, fmt.Sprintf(mailer, 1, "smtp"), "apply -f -", `add "smtp" to spec.grants.secrets of project/shop`)
	r.follow("Share something, and set a ceiling")
	refuses(anna, fmt.Sprintf(mailer, 1, "blog-password"), "apply -f -", "the project shop has no secret blog-password")
	refuses(anna, fmt.Sprintf(mailer, 2, "smtp"), "apply -f -", "288Mi of memory, and its ceiling is 256Mi")
	prints(anna, fmt.Sprintf(mailer, 1, "smtp"), "apply -f - --wait")
	prints(anna, "", "exec shop-web -- /hello -connect mail:8080 -exit=0")
	refuses(ben, "", "exec blog-web -- /hello -connect mail:8080 -exit=0", "mail")

	n.Ctl("delete", "project/shop")
	refuses(anna, "", "exec shop-mailer -- /hello -exit=0", "spec.grants.secrets")
	n.Ctl("annotate", "secret/smtp", v1.AnnotationProject+"=shop", "--overwrite")
	prints(anna, "", "exec shop-mailer -- /hello -exit=0")
	n.Ctl("user", "set-role", "ben", "operator", "--project", "blog,wiki")
	r.write("wiki.yaml", "{name: wiki, services: {web: {image: 'wiki/web:1'}, db: {image: 'wiki/web:1'}}}")
	harness.Must(t, r.shell(n, "warrenctl image tag "+hello+" wiki/web:1; warrenctl apply -f wiki.yaml --wait"))
	prints(ben, "", "exec wiki-web -- /hello -connect db:8080 -exit=0")
	if out := prints(ben, "", "apply -f wiki.yaml") + prints(n, "", "apply -f wiki.yaml"); strings.Contains(out, "configured") {
		t.Errorf("the same file changes what an admin has deployed:\n%s", out)
	}

	t.Log("a project that runs is handed over")
	n.Ctl("image", "tag", hello, "till/web:1")
	const till = `{apiVersion: warren.io/v1, kind: Service, metadata: {name: till-%s}, spec: {image: "till/web:1", ports: [{port: 8080}]}}`
	prints(n, fmt.Sprintf(till, "db"), "apply --set till -f - --wait")
	n.Ctl("user", "set-role", "ben", "operator", "--project", "blog,wiki,till")
	prints(ben, fmt.Sprintf(till, "web"), "apply -f - --wait")
	r.Await("ben enters the confined task", func() bool { return r.shell(ben, "warrenctl exec till-db -- /hello -exit=0") == nil })
	prints(ben, "", "exec till-web -- /hello -connect till-db:8080 -exit=0")

	n.Ctl("user", "set-role", "anna", "viewer")
	refuses(anna, "", "restart shop-web", "who is viewer of shop only")
}

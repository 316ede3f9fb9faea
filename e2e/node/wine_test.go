//go:build e2e

package node

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// laptop is warrenctl for Windows, under Wine.
type laptop struct {
	t            *testing.T
	node         *harness.Node
	wine, prefix string
}

// c returns where a path of drive C: is on this machine.
func (l laptop) c(name string) string { return filepath.Join(l.prefix, "drive_c", name) }

func (l laptop) try(stdin string, args ...string) harness.Result {
	return l.node.Run(stdin, "env", append([]string{"-u", "HOME", "-u", "WARREN_SERVER", "-u", "WARREN_CONFIG", "-u", "VISUAL",
		`EDITOR="C:\my tools\edit.bat" -w`, l.wine, l.prefix, `C:\warrenctl.exe`}, args...)...)
}

// ctl runs warrenctl with the words of a line, and reports a failure.
func (l laptop) ctl(line string) string {
	l.t.Helper()
	r := l.try("", strings.Fields(line)...)
	if r.Code != 0 {
		l.t.Errorf("%s: %+v", line, r)
	}
	return r.Out
}

func (l laptop) has(name, want string) {
	l.t.Helper()
	if got, err := os.ReadFile(l.c(name)); err != nil || string(got) != want {
		l.t.Errorf("%s has %q, want %q: %v", name, got, want, err)
	}
}

// checkModes reports what everybody may write in an archive.
func (l laptop) checkModes(archive string) {
	l.t.Helper()
	for in := tar.NewReader(strings.NewReader(archive)); ; {
		h, err := in.Next()
		if err != nil {
			return
		}
		if h.Mode&0o022 != 0 {
			l.t.Errorf("%s has the mode %o", h.Name, h.Mode)
		}
	}
}

// TestWindows uses the verbs that take local paths from Windows, with a real node.
func TestWindows(t *testing.T) {
	t.Parallel()
	wine, err := filepath.Abs("../../hack/fixtures/wine")
	if err != nil {
		t.Fatal(err)
	}
	l := laptop{t, harness.New(t).Add("a"), wine, t.TempDir()}
	build := exec.Command("go", "build", "-o", l.c("warrenctl.exe"), "../../cmd/warrenctl/standalone")
	build.Env = append(os.Environ(), "GOOS=windows", "CGO_ENABLED=0")
	for _, c := range []*exec.Cmd{build, exec.Command(wine, l.prefix, `C:\warrenctl.exe`, "--version")} { // here Debian can be reached
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	w := l.node
	w.StartAlone("--listen", "7070", "--advertise", w.APIAddress())
	w.AwaitReady()
	token := strings.TrimSpace(w.Ctl("token", "create", "--user", "ann", "--role", "admin"))
	write(t, l.c("in/web.yaml"), service("web", image+"mounts: [{volume: data, path: /data}]")+
		"---\napiVersion: warren.io/v1\nkind: Volume\nmetadata: {name: data}\n")
	write(t, l.c("in/pass"), "a long enough passphrase\r\n")
	write(t, l.c("in/tree/sub/a.txt"), "a")
	write(t, l.c("out/.keep"), "")
	if err := artifacts.Copy(artifacts.HelloTar, l.c("in/hello.tar")); err != nil {
		t.Fatal(err)
	}
	l.ctl("login " + w.APIAddress() + " --token " + token)
	l.ctl(`image import C:\in\hello.tar`)
	if l.ctl(`apply -f C:\in\web.yaml --wait`); t.Failed() {
		return
	}
	for _, step := range []func(){l.copies, l.unfitNames, l.backups, l.manifests} {
		step()
	}
}

func (l laptop) copies() {
	l.ctl(`cp C:\in\tree web:/data`)
	l.ctl(`cp in\tree\. web:/data/flat`)
	l.ctl(`cp web:/data/tree C:\out\new`)
	l.has("out/new/sub/a.txt", "a")
	l.ctl(`cp web:/data/flat/sub/a.txt C:/out`)
	l.has("out/a.txt", "a")
	l.ctl(`cp web:/data/flat/sub/a.txt C:b.txt`)
	l.has("b.txt", "a")
	l.checkModes(l.node.Try("cp", "web:/data/tree", "-").Out)
}

func (l laptop) unfitNames() {
	dir := filepath.Join(l.t.TempDir(), "odd")
	for _, name := range []string{"12:00.log", "aux/a", "Same", "same", `a\b`, "good"} {
		write(l.t, filepath.Join(dir, name), name)
	}
	l.node.Ctl("cp", dir, "web:/data")
	if r := l.try("", "cp", "web:/data/odd", "out"); r.Code != 1 || strings.Count(r.Stderr, "not copied: ") != 4 {
		l.t.Errorf("names that Windows cannot have: %+v", r)
	}
	l.has("out/odd/good", "good")

	var archive bytes.Buffer
	out := tar.NewWriter(&archive)
	if err := out.AddFS(os.DirFS(dir)); err != nil || out.Close() != nil {
		l.t.Fatal(err)
	}
	if r := l.try(archive.String(), "cp", "-", "web:/data/flat"); r.Code != 0 {
		l.t.Errorf("such names in an archive for the task: %+v", r)
	}
}

func (l laptop) backups() {
	const pass = ` --passphrase-file C:\in\pass`
	l.ctl(`volume backup data -o C:\out\data.volume` + pass)
	l.ctl(`volume verify C:/out/data.volume` + pass)
	l.ctl(`volume restore data --from C:/out/data.volume` + pass)
	l.ctl(`volume export data -o C:\out\data.tar.gz`)
	l.ctl(`volume import other C:\in\tree`)
	l.checkModes(l.node.Ctl("volume", "export", "other"))
	l.ctl(`backup create -o C:\out\cluster.backup` + pass)
	l.ctl(`backup verify C:\out\cluster.backup` + pass)
	l.ctl(`debug bundle -o C:\out\report.tar.gz`)
	if left, _ := fs.Glob(os.DirFS(l.c("out")), ".*"); len(left) != 1 {
		l.t.Errorf("temporary files are left: %q", left)
	}
}

func (l laptop) manifests() {
	write(l.t, l.c("in/shop/compose.yaml"), "services:\n  shop:\n    image: warren.io/hello:1\n    env_file: conf/shop.env\n"+
		"    volumes: [./conf/a.conf:/etc/a.conf:ro, ../tree:/srv:ro, ./state/db:/db, /mnt/films:/films]\n")
	write(l.t, l.c("in/shop/conf/a.conf"), "a")
	write(l.t, l.c("in/shop/conf/shop.env"), "A=1\r\n")
	archive := regexp.MustCompile(`files.tar.gz: .*`) // its files have no owner on Windows
	got, want := l.ctl(`convert -f C:\in\shop\compose.yaml`), l.node.Ctl("convert", "-f", l.c("in/shop/compose.yaml"))
	if archive.ReplaceAllString(got, "") != archive.ReplaceAllString(want, "") {
		l.t.Errorf("Windows converts a Compose file to\n%s\nand Linux to\n%s", got, want)
	}

	key := l.c("users/root/.ssh/id_ed25519")
	write(l.t, filepath.Join(filepath.Dir(key), "config"), "")
	harness.Local(l.t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Must()
	l.ctl(`bundle create -f C:\in\shop\compose.yaml --image C:\in\hello.tar -o C:\out\shop.bundle`)
	if r := l.node.Try("bundle", "verify", l.c("out/shop.bundle"), "--signers", key+".pub"); r.Code != 0 {
		l.t.Errorf("the bundle from Windows: %+v", r)
	}

	l.ctl(`create config note --from-file C:\in\tree\sub\a.txt`)
	write(l.t, l.c("in/note.yaml"), "apiVersion: warren.io/v1\r\nkind: Config\r\nmetadata: {name: note}\r\nspec: {data: {a.txt: edited}}\r\n")
	write(l.t, l.c("my tools/edit.bat"), `@type C:\in\note.yaml >%2`+"\r\n")
	if l.ctl("edit config/note"); !strings.Contains(l.node.Ctl("get", "config/note", "-o", "yaml"), "edited") {
		l.t.Error("the editor has changed nothing")
	}
}

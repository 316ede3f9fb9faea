package registry

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/cli/cli/config/configfile"
)

const (
	hubKey     = "https://index.docker.io/v1/"
	hubTokens  = hubKey + "access-token " + hubKey + "refresh-token"
	namespaces = "r.example r.example/team r.example/team/app r.example/tea"
)

// keyCases say which key of a file counts for an image, and which tools choose the same one every time.
var keyCases = []struct {
	keys, image, want string
	docker, podman    bool
}{
	{hubKey + " " + hubTokens, "docker.io/library/nginx", hubKey, true, false},
	{hubTokens, "docker.io/library/nginx", "", true, false},
	{"docker.io " + hubTokens, "docker.io/library/nginx", "docker.io", false, true},
	{"docker.io index.docker.io " + hubKey, "docker.io/library/nginx", hubKey, true, false},
	{"docker.io index.docker.io registry-1.docker.io", "docker.io/library/nginx", "docker.io", false, true},
	{"registry-1.docker.io", "docker.io/library/nginx", "registry-1.docker.io", false, true},
	{"https://registry-1.docker.io/v2/", "docker.io/library/nginx", "https://registry-1.docker.io/v2/", false, true},
	{"docker.io/shop " + hubKey, "docker.io/shop/web", "docker.io/shop", false, true},
	{"docker.io/shop " + hubKey, "docker.io/library/nginx", hubKey, true, true},
	{"docker.io/shop", "docker.io/library/nginx", "", true, true},
	{namespaces, "r.example/team/app", "r.example/team/app", false, true},
	{namespaces, "r.example/team/app2", "r.example/team", false, true},
	{namespaces, "r.example/team/app/part", "r.example/team/app", false, true},
	{namespaces, "r.example/teams/app", "r.example", true, true},
	{"r.example/a r.example/b", "r.example/b/app", "r.example/b", false, true},
	{"r.example/a", "r.example/b/app", "r.example/a", true, false},
	{"r.example/a https://r.example/v1/", "r.example/b/app", "https://r.example/v1/", false, true},
	{"r.example http://r.example https://r.example/v1/", "r.example/app", "r.example", true, true},
	{"https://r.example/artifactory/api/docker", "r.example/app", "https://r.example/artifactory/api/docker", true, true},
	{"https://r.example/a https://r.example/v2/", "r.example/a/app", "https://r.example/v2/", false, false},
	{"r.example/v1/", "r.example/app", "r.example/v1/", true, false},
	{"r.example r.example:5000 r.example:5001", "r.example:5000/app", "r.example:5000", true, true},
	{"r.example r.example.org sub.r.example:5000", "r.example:5000/app", "", true, true},
	{"https://[fd00::1]:5000/v1/", "[fd00::1]:5000/app", "https://[fd00::1]:5000/v1/", true, false},
}

// fileWith returns a config.json in which the user of each key is that key in base64.
func fileWith(t *testing.T, keys string) []byte {
	t.Helper()
	file := logins{Auths: map[string]auth{}}
	for key := range strings.FieldsSeq(keys) {
		file.Auths[key] = auth{Auth: base64.StdEncoding.EncodeToString([]byte(userOf(key) + ":password"))}
	}
	data, err := json.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func userOf(key string) string { return base64.RawURLEncoding.EncodeToString([]byte(key)) }

// tries shows a choice that depends on the order of a map.
const tries = 30

func TestKeysAreMatchedAsByDocker(t *testing.T) {
	for _, c := range keyCases {
		data := fileWith(t, c.keys)
		registry, _, _ := strings.Cut(c.image, "/")
		requested := strings.Replace(c.image, "docker.io/", "registry-1.docker.io/", 1)
		docker := configfile.New("")
		if err := docker.LoadFromReader(bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		for range tries {
			if user, _, err := readLogin(data, requested, helperEnv); err != nil || user != userOf(c.want) {
				t.Fatalf("%s among %s: user = %q, %v, want that of %q", c.image, c.keys, user, err, c.want)
			}
			if theirs, err := docker.GetAuthConfig(registry); c.docker && (err != nil || theirs.Username != userOf(c.want)) {
				t.Fatalf("%s among %s: docker takes %q, %v, want %q", c.image, c.keys, theirs.ServerAddress, err, c.want)
			}
		}
		if skopeo, err := exec.LookPath("skopeo"); err == nil && c.podman { // which shares this code with podman
			if user := userOfSkopeo(t, skopeo, data, c.image); user != userOf(c.want) {
				t.Errorf("%s among %s: skopeo takes the user %q, want that of %q", c.image, c.keys, user, c.want)
			}
		}
	}
}

func userOfSkopeo(t *testing.T, skopeo string, data []byte, image string) string {
	t.Helper()
	home := t.TempDir()
	file := filepath.Join(home, "auth.json")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), skopeo, "login", "--get-login", "--authfile", file, image)
	cmd.Env = []string{"HOME=" + home}
	out, _ := cmd.Output() // it fails if there is no login
	return strings.TrimSpace(string(out))
}

func TestEntriesWithoutALogin(t *testing.T) {
	helper(t, "all", `echo '{"Username":"helper","Secret":"s"}'`)
	for file, want := range map[string]string{
		"":   "",
		"\n": "",
		`{"auths": {"r.example": {}, "https://r.example": {"auth": "dTpw"}}}`:                               "u",
		`{"auths": {"r.example": {"auth": "dTpw"}}, "credsStore": "all"}`:                                   "helper",
		`{"auths": {"r.example": {"auth": "dTpw"}}, "credsStore": "all", "credHelpers": {"r.example": ""}}`: "u",
	} {
		if user, _, err := readLogin([]byte(file), "r.example/app", helperEnv); err != nil || user != want {
			t.Errorf("%s: user = %q, %v, want %q", file, user, err, want)
		}
	}
}

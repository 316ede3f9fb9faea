package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

// Limits of a credential helper.
const (
	helperPatience = 10 * time.Second
	helperOutput   = 64 << 10
)

var helperName = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// ask runs docker-credential-NAME get. known is false if the helper has no login for this registry. The output of a helper is secret and gets into no
// error.
func ask(name, registry string, env func() []string) (user, secret string, known bool, err error) {
	program := "docker-credential-" + name
	if !helperName.MatchString(name) {
		return "", "", false, fmt.Errorf("read registry credentials: %q is not the name of a credential helper", name)
	}
	path, err := exec.LookPath(program)
	if err != nil {
		return "", "", false, fmt.Errorf("read registry credentials: the helper %s for %s is not installed in PATH (%s)", program, registry, os.Getenv("PATH"))
	}
	out, err := runHelper(path, serverURL(registry), env())
	if strings.Contains(string(out), "credentials not found") {
		return "", "", false, nil
	}
	if err != nil {
		return "", "", false, fmt.Errorf("read registry credentials: %s get for %s: %w", program, registry, err)
	}
	var answer struct{ Username, Secret string }
	if json.Unmarshal(out, &answer) != nil || answer.Secret == "" {
		return "", "", false, fmt.Errorf("read registry credentials: %s get for %s: the output is not a login", program, registry)
	}
	if answer.Username == "<token>" {
		answer.Username = ""
	}
	return answer.Username, answer.Secret, true, nil
}

// serverURL returns the key under which docker stores a registry's login.
func serverURL(registry string) string {
	if registry == dockerHub {
		return "https://" + dockerHub + "/v1/"
	}
	return registry
}

func runHelper(path, registry string, env []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), helperPatience)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, path, "get")
	cmd.Env = env
	cmd.Stdin, cmd.Stdout = strings.NewReader(registry), &bounded{&out, helperOutput}
	cmd.WaitDelay = time.Second // a child process of the helper may hold the output open
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		err = fmt.Errorf("no answer within %s", helperPatience)
	case errors.Is(err, exec.ErrWaitDelay):
		err = nil
	}
	return out.Bytes(), err
}

// The variables of warren that a helper gets. The others may hold secrets that are none of its business, such as a token to join.
var (
	helperVariables = []string{
		"PATH", "TMPDIR", "XDG_CONFIG_HOME", "XDG_CACHE_HOME", "DOCKER_CONFIG",
		"HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy", "NO_PROXY", "no_proxy",
		"SSL_CERT_FILE", "SSL_CERT_DIR", "REQUESTS_CA_BUNDLE", // for a proxy that inspects TLS
	}
	helperPrefixes = []string{
		"DOCKER_CREDENTIAL_",           // settings of the helpers themselves
		"AWS_",                         // ecr-login
		"GOOGLE_", "GCE_", "CLOUDSDK_", // gcr, gcloud
		"AZURE_", "MSI_", "IDENTITY_", // acr-env, and managed identities
		"ALIBABA_CLOUD_", "OCI_CLI_",
	}
)

// helperEnv returns the environment of a helper.
func helperEnv() []string {
	env := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains(helperVariables, name) && !slices.ContainsFunc(helperPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	})
	env = append(env, dial.ProxyVariables()...)
	return append(env, "HOME="+homeDir())
}

// homeDir returns where helpers keep their settings and logins. systemd gives services no HOME.
func homeDir() string {
	if dir := os.Getenv("HOME"); dir != "" {
		return dir
	}
	if u, err := user.LookupId(strconv.Itoa(os.Getuid())); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "/"
}

// bounded takes as much as it has room for, and drops the rest.
type bounded struct {
	to   *bytes.Buffer
	room int
}

// Write implements io.Writer.
func (b *bounded) Write(p []byte) (int, error) {
	n := min(len(p), b.room)
	b.room -= n
	b.to.Write(p[:n])
	return len(p), nil
}

package registry

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"

	"warren.io/warren/runtime/manifest/textfile"
)

// login returns the user and secret in the node's file for a name, which is HOST or HOST/REPOSITORY. A secret without
// a user is an identity token.
func (s *Source) login(name string) (user, secret string, err error) {
	if s.config.Credentials == "" {
		return "", "", nil
	}
	data, err := os.ReadFile(s.config.Credentials)
	if errors.Is(err, fs.ErrNotExist) {
		return "", "", nil // nobody has logged in yet
	}
	if err != nil {
		return "", "", fmt.Errorf("read registry credentials: %w", err)
	}
	data, _ = textfile.Decode(data) // whether it is JSON is checked next
	if s.config.InheritEnv {
		return readLogin(data, name, os.Environ)
	}
	return readLogin(data, name, helperEnv)
}

// logins is the part of docker's config.json that is used.
type logins struct {
	Auths       map[string]auth   `json:"auths"`
	CredHelpers map[string]string `json:"credHelpers,omitempty"`
	CredsStore  string            `json:"credsStore,omitempty"`
}

type auth struct {
	Auth          string `json:"auth,omitempty"`
	Username      string `json:"username,omitempty"`
	Password      string `json:"password,omitempty"`
	IdentityToken string `json:"identitytoken,omitempty"`
}

// readLogin looks for a name in docker's config.json in the same order as docker: the registry's own helper, the helper
// for all registries, the file itself. env returns the environment of a helper.
func readLogin(data []byte, name string, env func() []string) (user, secret string, err error) {
	var file logins
	if len(bytes.TrimSpace(data)) == 0 { // docker takes this for a file without logins
		return "", "", nil
	}
	if err := json.Unmarshal(data, &file); err != nil {
		// The error is not wrapped: it might quote the file, which has secrets.
		return "", "", errors.New("read registry credentials: the file is not valid JSON")
	}
	registry := registryOf(name)
	helper, hasOwnHelper := bestEntry(file.CredHelpers, registry)
	if !hasOwnHelper {
		helper = file.CredsStore
	}
	if helper != "" { // an empty one exempts a registry from credsStore
		user, secret, known, err := ask(helper, registry, env)
		if err != nil || known || hasOwnHelper {
			return user, secret, err
		}
	}
	maps.DeleteFunc(file.Auths, func(_ string, a auth) bool { return a == auth{} }) // docker's notes of what a helper has
	a, _ := bestEntry(file.Auths, name)
	return a.open()
}

// bestEntry returns the entry of config.json for a name, which is HOST or HOST/REPOSITORY.
func bestEntry[T any](entries map[string]T, name string) (entry T, ok bool) {
	registry := registryOf(name)
	keys := slices.Sorted(maps.Keys(entries))
	keys = slices.DeleteFunc(keys, func(key string) bool { return registryOf(key) != registry })
	for _, matches := range keyRules(name) {
		if i := slices.IndexFunc(keys, matches); i >= 0 {
			return entries[keys[i]], true
		}
	}
	return entry, false
}

// keyRules returns the tests for the keys of a name's registry, the best first. Where docker and podman choose among
// several keys at random, the first in sort order wins.
func keyRules(name string) (rules []func(key string) bool) {
	registry := registryOf(name)
	// As in containers-auth.json: the repository, and then each namespace above it.
	for namespace := pathOf(name); namespace != "" && namespace != "."; namespace = path.Dir(namespace) {
		rules = append(rules, func(key string) bool { return !isURL(key) && pathOf(key) == namespace })
	}
	return append(rules,
		func(key string) bool { return key == serverURL(registry) },
		func(key string) bool { return key == "docker.io" }, // podman's name for Docker Hub
		func(key string) bool { return slices.Contains([]string{"", "v1", "v2"}, pathOf(key)) },
		// docker ignores the path of a key, but not for Docker Hub, below which it keeps the tokens of its web login.
		func(key string) bool { return isURL(key) && !strings.HasSuffix(key, "-token") },
		func(string) bool { return registry != dockerHub },
	)
}

func isURL(key string) bool { return strings.Contains(key, "://") }

// pathOf returns what follows the host in a key or a name.
func pathOf(key string) string {
	if _, rest, ok := strings.Cut(key, "://"); ok {
		key = rest
	}
	_, below, _ := strings.Cut(key, "/")
	return strings.Trim(below, "/")
}

func (a auth) open() (user, secret string, err error) {
	if a.IdentityToken != "" {
		return "", a.IdentityToken, nil
	}
	if a.Auth == "" {
		return a.Username, a.Password, nil
	}
	text, err := base64.StdEncoding.DecodeString(a.Auth)
	user, secret, ok := strings.Cut(string(text), ":")
	if err != nil || !ok {
		return "", "", errors.New("read registry credentials: an auth entry is not base64 of user:password")
	}
	return user, strings.TrimRight(secret, "\x00"), nil
}

const dockerHub = "index.docker.io"

// registryOf reduces the forms in which config.json names a registry to host[:port].
func registryOf(key string) string {
	if u, err := url.Parse(key); err == nil && u.Host != "" {
		key = u.Host
	}
	key, _, _ = strings.Cut(key, "/")
	switch key {
	case "docker.io", "registry-1.docker.io":
		return dockerHub
	}
	return key
}

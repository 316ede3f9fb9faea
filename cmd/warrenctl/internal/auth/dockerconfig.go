package auth

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/store/durable"
)

// This file writes what docker, skopeo, buildah and podman need to use a registry: a login, and the authority of its certificate.

// dockerPlace is where the programs of one user look.
type dockerPlace struct {
	Home   string
	System string // the directory of certificates that docker's daemon reads, for root only; empty for others
	OS     string // as runtime.GOOS
	Getenv func(string) string
}

// dockerLogin is a login at a registry.
type dockerLogin struct {
	Server, User, Password string
	CA                     string // in PEM
}

// Write writes a login where the programs look, and returns the files.
func (p dockerPlace) Write(l dockerLogin) (files []string, err error) {
	for _, path := range p.authFiles(l.Server) {
		if err := writeAuth(path, l); err != nil {
			return files, err
		}
		files = append(files, path)
	}
	for _, dir := range p.certDirs(l.Server) {
		path := filepath.Join(dir, "ca.crt")
		if err = os.MkdirAll(dir, 0o755); err == nil {
			err = os.WriteFile(path, []byte(l.CA), 0o644) //nolint:gosec // it is public, and the programs of all users may need it
		}
		if err != nil {
			return files, err
		}
		files = append(files, path)
	}
	return files, nil
}

// authFiles returns the files with logins: docker's, which the others read, too, the one that these are told to use instead, and those in which they
// have an older login at the server.
func (p dockerPlace) authFiles(server string) []string {
	dir := cmp.Or(p.Getenv("DOCKER_CONFIG"), filepath.Join(p.Home, ".docker"))
	files := []string{filepath.Join(dir, "config.json")}
	if other := p.Getenv("REGISTRY_AUTH_FILE"); other != "" && !slices.Contains(files, other) {
		files = append(files, other)
	}
	for _, path := range p.loginsOfOthers() {
		if data, err := os.ReadFile(path); err == nil && bytes.Contains(data, []byte(`"`+server+`"`)) && !slices.Contains(files, path) {
			files = append(files, path)
		}
	}
	return files
}

// loginsOfOthers returns where skopeo, buildah and podman keep logins of their own, which they prefer to docker's.
func (p dockerPlace) loginsOfOthers() []string {
	config := cmp.Or(p.Getenv("XDG_CONFIG_HOME"), filepath.Join(p.Home, ".config"))
	run := fmt.Sprintf("/run/containers/%d", os.Getuid())
	if dir := p.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		run = filepath.Join(dir, "containers")
	}
	return []string{filepath.Join(run, "auth.json"), filepath.Join(config, "containers", "auth.json")}
}

// certDirs returns the directories of authorities.
func (p dockerPlace) certDirs(server string) []string {
	switch {
	case p.OS == "windows": // where no name has a colon
		return []string{filepath.Join(p.Home, ".docker", "certs.d", strings.ReplaceAll(server, ":", ""))}
	case p.OS != "linux": // docker runs in a virtual machine, which gets this directory when it starts
		return []string{filepath.Join(p.Home, ".docker", "certs.d", server), filepath.Join(p.Home, ".config", "containers", "certs.d", server)}
	case p.System != "":
		return []string{filepath.Join(p.System, server)}
	}
	return []string{filepath.Join(p.Home, ".config", "containers", "certs.d", server)}
}

// writeAuth adds a login to a file, as docker login does: if the file names a program that keeps logins, that one gets it.
func writeAuth(path string, l dockerLogin) error {
	path = followed(path)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if lock, err := system.Lock(filepath.Dir(path)); err == nil { // not all file systems have locks
		defer lock.Close()
	}
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var all, auths, helpers map[string]json.RawMessage
	var store string
	if len(bytes.TrimSpace(data)) > 0 {
		if err := json.Unmarshal(data, &all); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	for key, into := range map[string]any{"auths": &auths, "credHelpers": &helpers, "credsStore": &store} {
		if part := all[key]; part != nil {
			if err := json.Unmarshal(part, into); err != nil {
				return fmt.Errorf("%s: %s: %w", path, key, err)
			}
		}
	}
	if own := helpers[l.Server]; own != nil {
		if err := json.Unmarshal(own, &store); err != nil {
			return fmt.Errorf("%s: credHelpers: %w", path, err)
		}
	}
	if all == nil { // it was null, or nothing
		all = map[string]json.RawMessage{}
	}
	entry := map[string]string{}
	if store != "" {
		if err := storeWith(store, l); err != nil {
			return fmt.Errorf("%s names the credential helper %s: %w", path, helperPrefix+store, err)
		}
		// Docker asks the program of credsStore, too, but skopeo, buildah and podman ask only those of credHelpers.
		if err := setEntry(all, "credHelpers", helpers, l.Server, store); err != nil {
			return err
		}
	} else {
		entry["auth"] = base64.StdEncoding.EncodeToString([]byte(l.User + ":" + l.Password))
	}
	if err := setEntry(all, "auths", auths, l.Server, entry); err != nil {
		return err
	}
	if data, err = json.MarshalIndent(all, "", "\t"); err != nil {
		return err
	}
	return durable.Write(path, append(data, '\n'))
}

// followed returns the file that a link leads to, which need not exist.
func followed(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	target, err := os.Readlink(path)
	switch {
	case err != nil:
		return path
	case filepath.IsAbs(target):
		return target
	}
	return filepath.Join(filepath.Dir(path), target)
}

// setEntry changes one entry of a part of the file.
func setEntry(all map[string]json.RawMessage, part string, entries map[string]json.RawMessage, key string, value any) (err error) {
	if entries == nil {
		entries = map[string]json.RawMessage{}
	}
	if entries[key], err = json.Marshal(value); err == nil {
		all[part], err = json.Marshal(entries)
	}
	return err
}

const helperPrefix = "docker-credential-"

// storeWith gives a login to a program that keeps logins.
func storeWith(helper string, l dockerLogin) error {
	in, err := json.Marshal(map[string]string{"ServerURL": l.Server, "Username": l.User, "Secret": l.Password})
	if err != nil {
		return err
	}
	cmd := exec.Command(helperPrefix+helper, "store")
	cmd.Stdin = bytes.NewReader(in)
	out, err := cmd.CombinedOutput()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("install it, or remove it from the file")
	case err != nil:
		return fmt.Errorf("%w: %.200s", err, bytes.TrimSpace(out))
	}
	return nil
}

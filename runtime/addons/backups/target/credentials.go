package target

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/runtime/manifest/textfile"
)

// Credentials are the data of a Secret. Keys that a target has no use for are ignored.
type Credentials map[string][]byte

// The keys of Credentials.
const (
	KeyAccessKeyID     = "accessKeyID"     // S3
	KeySecretAccessKey = "secretAccessKey" // S3
	KeySessionToken    = "sessionToken"    // S3, optional
	KeyCA              = "ca"              // S3, optional: a private certificate authority
	KeyPassword        = "password"        // SFTP: of the user, or of an encrypted identity
	KeyIdentity        = "ssh-privatekey"  // SFTP: a private key
	KeyKnownHosts      = "known_hosts"     // SFTP: the server's public key
)

// Format keeps credentials out of logs and errors.
func (Credentials) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(credentials)") }

// aliases are other names for the keys. Those in capitals are variables of the environment, too.
var aliases = map[string][]string{
	KeyAccessKeyID:     {"AWS_ACCESS_KEY_ID"},
	KeySecretAccessKey: {"AWS_SECRET_ACCESS_KEY"},
	KeySessionToken:    {"AWS_SESSION_TOKEN"},
	KeyCA:              {"ca.crt"},
	KeyPassword:        {"WARREN_SFTP_PASSWORD"},
	KeyIdentity:        {"identity"},
	KeyKnownHosts:      {"WARREN_SFTP_HOST_KEY", "known-hosts"},
}

// keyFor returns the key that a name stands for, or "".
func keyFor(name string) string {
	matches := func(s string) bool { return strings.EqualFold(s, name) }
	for key, others := range aliases {
		if matches(key) || slices.ContainsFunc(others, matches) {
			return key
		}
	}
	return ""
}

// text returns the value of a key, in whichever encoding an editor has saved it.
func (c Credentials) text(key string) []byte {
	for _, name := range append([]string{key}, aliases[key]...) {
		if len(c[name]) > 0 {
			text, _ := textfile.Decode(c[name]) // what is not text stays as it is
			return text
		}
	}
	return nil
}

func (c Credentials) word(key string) string { return strings.TrimSpace(string(c.text(key))) }

// redact removes from the answer of a server what it may have quoted from a request.
func (c Credentials) redact(text string) string {
	for _, key := range []string{KeySessionToken, KeySecretAccessKey, KeyAccessKeyID} {
		if value := c.word(key); value != "" {
			text = strings.ReplaceAll(text, value, "***")
		}
	}
	return text
}

// LocalCredentials returns the credentials of somebody who runs a command. The file may be "". It has lines KEY=VALUE
// or a private key, or is a directory with a file for each key. The rest comes from the environment and from ~/.ssh.
func LocalCredentials(l Location, file string) (Credentials, error) {
	return CredentialsIn(os.Getenv, l, file)
}

// CredentialsIn is like LocalCredentials, with another environment than that of the process.
func CredentialsIn(getenv func(string) string, l Location, file string) (Credentials, error) {
	c := Credentials{}
	if file != "" {
		if err := c.read(file); err != nil {
			return nil, fmt.Errorf("credentials in %s: %w", file, err)
		}
	}
	switch l.Kind {
	case S3:
		return c, c.addAWS(l, getenv)
	case SFTP:
		c.addSSH(l, getenv)
	}
	return c, nil
}

func (c Credentials) read(file string) error {
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return c.readDir(file)
	}
	text, err := textfile.Read(file)
	if err != nil {
		return err
	}
	if text := bytes.TrimSpace(text); bytes.HasPrefix(text, []byte("-----BEGIN")) {
		c[KeyIdentity] = text
		return nil
	}
	return c.parse(string(text))
}

func (c Credentials) readDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if key := keyFor(e.Name()); key != "" && err == nil {
			c[key], err = os.ReadFile(filepath.Join(dir, e.Name()))
		}
	}
	if err == nil && len(c) == 0 {
		return errNoKeys
	}
	return err
}

var errNoKeys = errors.New("none found; S3 needs accessKeyID and secretAccessKey, and SFTP password or ssh-privatekey")

// parse reads lines KEY=VALUE, as in a file for the shell or for Amazon's tools. Errors quote nothing of them.
func (c Credentials) parse(text string) error {
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.ContainsAny(line[:1], "#;[") {
			continue
		}
		name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "=")
		key := keyFor(strings.TrimSpace(name))
		switch {
		case !ok:
			return fmt.Errorf("line %d is not KEY=VALUE", i+1)
		case c[key] != nil:
			return fmt.Errorf("line %d sets %s again; keep only one", i+1, key)
		case key != "":
			c[key] = []byte(unquote(strings.TrimSpace(value)))
		}
	}
	if len(c) == 0 {
		return errNoKeys
	}
	return nil
}

func unquote(s string) string {
	if last := len(s) - 1; last > 0 && s[0] == s[last] && strings.ContainsAny(s[:1], `"'`) {
		return s[1:last]
	}
	return s
}

func (c Credentials) addFromEnvironment(getenv func(string) string, keys ...string) {
	for _, key := range keys {
		if value := getenv(aliases[key][0]); value != "" && c[key] == nil {
			c[key] = []byte(value)
		}
	}
}

func (c Credentials) addAWS(l Location, getenv func(string) string) (err error) {
	if l.Endpoint == "" && getenv("AWS_ENDPOINT_URL")+getenv("AWS_ENDPOINT_URL_S3") != "" {
		return errors.New("the environment names an S3 server, but the URL does not; add ?endpoint=URL to it")
	}
	if c[KeyAccessKeyID] == nil { // the token of one account does not go with the key of another
		c.addFromEnvironment(getenv, KeyAccessKeyID, KeySecretAccessKey, KeySessionToken)
	}
	if file := getenv("AWS_CA_BUNDLE"); file != "" && c[KeyCA] == nil {
		if c[KeyCA], err = os.ReadFile(file); err != nil {
			return fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
	}
	return nil
}

func (c Credentials) addSSH(l Location, getenv func(string) string) {
	c.addFromEnvironment(getenv, KeyPassword, KeyKnownHosts)
	home, err := os.UserHomeDir()
	if err != nil {
		return
	}
	read := func(name string) []byte {
		text, _ := textfile.Read(filepath.Join(home, ".ssh", name)) // Open says what is missing
		return text
	}
	if c[KeyKnownHosts] == nil { // without the user's other servers, since credentials may be passed on
		keys := parseHostKeys(read("known_hosts"), l.sshAddress())
		valid := slices.DeleteFunc(keys.pinned, func(key string) bool { return slices.Contains(keys.revoked, key) })
		c[KeyKnownHosts] = []byte(strings.Join(valid, "\n"))
	}
	if c[KeyIdentity] != nil {
		return
	}
	for _, name := range []string{"id_ed25519", "id_ecdsa", "id_rsa"} {
		if key := read(name); len(key) > 0 && (c[KeyPassword] == nil || opens(c.password(), key)) {
			c[KeyIdentity] = key
			return
		}
	}
}

// password leaves out the line break that editors and echo add.
func (c Credentials) password() string { return strings.TrimRight(string(c.text(KeyPassword)), "\n") }

// CredentialsForBox returns the credentials with which a box can read a backup target. They come from a file, which
// may be "", and from the environment. The user's own SSH keys are never among them.
func CredentialsForBox(url, file string) (map[string][]byte, error) {
	location, err := Parse(url)
	if err != nil {
		return nil, err
	}
	if location.Kind == Node {
		return nil, errors.New("a node:// target is lost with its node; for a disk that you have moved to the box, " +
			"name the directory in which it is mounted there")
	}
	all, err := LocalCredentials(location, file)
	if err != nil {
		return nil, err
	}
	named, err := LocalCredentials(Location{}, file)
	if named[KeyIdentity] == nil {
		delete(all, KeyIdentity)
	}
	return all, err
}

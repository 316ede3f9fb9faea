// Package contexts reads and writes the file in which warrenctl stores the clusters that a user has logged in to: the addresses
// of their managers, and the user's credentials.
package contexts

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// MaxFile is the maximum size of the file.
const MaxFile = 1 << 20

// Config is the content of the file.
type Config struct {
	// Current is the context to use by default.
	Current  string    `json:"currentContext,omitempty"`
	Contexts []Context `json:"contexts,omitempty"`
}

// Context is one cluster with the user's credentials for it.
type Context struct {
	Name string `json:"name"`
	// Servers are the addresses of managers, HOST:PORT, in the order in which they are tried.
	Servers []string `json:"servers"`
	pki.Credentials
}

// ErrNotFound means that no context has the name.
var ErrNotFound = errors.New("no such context")

// Parse parses a file strictly.
func Parse(data []byte) (Config, error) {
	var c Config
	if len(data) > MaxFile {
		return c, fmt.Errorf("it has %d bytes; the limit is %d", len(data), MaxFile)
	}
	data, err := textfile.Decode(data)
	if err != nil {
		return c, err
	}
	if err := manifest.OneValue(data); err != nil {
		return Config{}, err
	}
	if err := manifest.Unmarshal(data, &c); err != nil {
		return Config{}, errors.New(strings.ReplaceAll(err.Error(), "\n", " "))
	}
	seen := map[string]bool{}
	for _, x := range c.Contexts {
		if err := CheckName(x.Name); err != nil {
			return Config{}, err
		}
		if seen[x.Name] {
			return Config{}, fmt.Errorf("the context %q is listed twice", x.Name)
		}
		seen[x.Name] = true
		if err := CheckServers(x.Servers); err != nil {
			return Config{}, fmt.Errorf("context %q: %w", x.Name, err)
		}
	}
	return c, nil
}

// CheckName returns an error if a context cannot have this name.
func CheckName(name string) error {
	bad := func(r rune) bool { return r <= ' ' || r == 0x7f || r == '\'' || r == '"' }
	if name == "" || len(name) > 253 || name[0] == '-' || strings.ContainsFunc(name, bad) {
		return fmt.Errorf("%q is not a valid context name: use 1 to 253 characters without spaces and quotes, not beginning with -", name)
	}
	return nil
}

// CheckServers returns an error if the list of managers is invalid.
func CheckServers(servers []string) error {
	if len(servers) == 0 {
		return errors.New("it has no servers; write HOST:PORT,HOST:PORT")
	}
	for _, s := range servers {
		if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
			return fmt.Errorf("server %q: expected HOST:PORT", s)
		}
	}
	return nil
}

// Load reads a file. A missing file has no contexts.
func Load(path string) (Config, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Config{}, nil
	}
	if err != nil {
		return Config{}, err // contains the file name
	}
	c, err := Parse(data)
	if err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// Find returns the context with a name.
func (c *Config) Find(name string) (*Context, error) {
	for i := range c.Contexts {
		if c.Contexts[i].Name == name {
			return &c.Contexts[i], nil
		}
	}
	return nil, fmt.Errorf("context %q: %w", name, ErrNotFound)
}

// Put adds a context, or replaces the one with the same name.
func (c *Config) Put(x Context) {
	if old, err := c.Find(x.Name); err == nil {
		*old = x
		return
	}
	c.Contexts = append(c.Contexts, x)
}

// Delete removes a context. If it was the current one, there is none afterwards.
func (c *Config) Delete(name string) error {
	if _, err := c.Find(name); err != nil {
		return err
	}
	c.Contexts = slices.DeleteFunc(c.Contexts, func(x Context) bool { return x.Name == name })
	if c.Current == name {
		c.Current = ""
	}
	return nil
}

// Change applies f to the content of a file and replaces the file atomically, under a lock. It checks that the file can be
// written before it calls f. If f fails, nothing changes.
func Change(path string, f func(*Config) error) (err error) {
	dir := filepath.Dir(path)
	made, err := makeDir(dir)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			for _, d := range made {
				_ = os.Remove(d) // if it is empty
			}
		}
	}()
	lock, err := system.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	c, err := Load(path)
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(dir, ".config-*") // created with mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	defer tmp.Close()
	if err := f(&c); err != nil {
		return err
	}
	data, err := yaml.Marshal(c)
	if err != nil {
		return err
	}
	if _, err = tmp.Write(data); err == nil {
		err = tmp.Sync()
	}
	if err = errors.Join(err, tmp.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(tmp.Name(), path); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}

// makeDir creates a directory that only its owner can read. It returns the directories that it has created, innermost first.
func makeDir(dir string) (made []string, err error) {
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); err == nil || filepath.Dir(d) == d {
			break
		}
		made = append(made, d)
	}
	return made, os.MkdirAll(dir, 0o700)
}

package warrenctl

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	bundleverb "warren.io/warren/cmd/warrenctl/internal/bundle"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// layout is an archive as skopeo writes it, of one image with one layer.
func layout(name string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	file := func(name string, text []byte) {
		_ = w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o644})
		_, _ = w.Write(text)
	}
	blob := func(kind string, content any) map[string]any {
		text, ok := content.([]byte)
		if !ok {
			text, _ = json.Marshal(content)
		}
		sum := sha256.Sum256(text)
		file(bundle.Blobs+hex.EncodeToString(sum[:]), text)
		return map[string]any{"mediaType": "application/vnd.oci.image." + kind, "digest": "sha256:" + hex.EncodeToString(sum[:]), "size": len(text)}
	}
	layer := blob("layer.v1.tar", make([]byte, 20<<10))
	config := blob("config.v1+json", map[string]any{"os": "linux", "architecture": "amd64", "rootfs": map[string]any{"type": "layers", "diff_ids": []any{layer["digest"]}}})
	m := blob("manifest.v1+json", map[string]any{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": config, "layers": []any{layer}})
	if name != "" {
		m["annotations"] = map[string]string{"org.opencontainers.image.ref.name": name}
	}
	index, _ := json.Marshal(map[string]any{"schemaVersion": 2, "manifests": []any{m}})
	file("index.json", index)
	file("oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`))
	_ = w.Close()
	return out.Bytes()
}

// theirKey has no passphrase and opens nothing.
const theirKey = `-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAMwAAAAtzc2gtZW
QyNTUxOQAAACDCCKXBrsN8JvJWmZoKGkpopUN4C7yA7e5KxzgyFS79TwAAAJjWec+P1nnP
jwAAAAtzc2gtZWQyNTUxOQAAACDCCKXBrsN8JvJWmZoKGkpopUN4C7yA7e5KxzgyFS79Tw
AAAECnhvYqN6jMww5L3NKWy0bSgGhvQ+pzdqNTJrxEOqdIeMIIpcGuw3wm8laZmgoaSmil
Q3gLvIDt7krHODIVLv1PAAAAEGFubmFAZXhhbXBsZS5jb20BAgMEBQ==
-----END OPENSSH PRIVATE KEY-----
`

// packed are the files by which scripts make bundles.
func packed(dir string) error {
	signer, err := ssh.ParsePrivateKey([]byte(theirKey))
	if err != nil {
		return err
	}
	public := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey()))) + " anna@example.com"
	trust := fmt.Sprintf(`{"apiVersion":"warren.io/v1","kind":"Bundle","metadata":{"name":"site"},"spec":{"verify":[%q]}}`, public)
	return errors.Join(os.WriteFile(filepath.Join(dir, "images.tar"), layout("warren.io/hello:1"), 0o600),
		os.WriteFile(filepath.Join(dir, "unnamed.tar"), layout(""), 0o600),
		os.WriteFile(filepath.Join(dir, "key"), []byte(theirKey), 0o600), os.WriteFile(filepath.Join(dir, "key.pub"), []byte(public+"\n"), 0o600),
		os.WriteFile(filepath.Join(dir, "trust.json"), []byte(trust), 0o600))
}

// someBundles reads bundles as a node does, and does nothing with them but remember the last one. Its authority is in ca.crt of the script.
type someBundles struct {
	store.Store
	dir  string
	last string
}

func (s *someBundles) ExportImages(_ context.Context, w io.Writer, images, _ []string) error {
	_, err := w.Write(layout(images[0]))
	return err
}

func (s *someBundles) ApplyBundle(ctx context.Context, from io.Reader) (out rpc.AppliedBundle, err error) {
	b, err := bundle.Open(from, func(name string) ([]pki.SigningKey, error) {
		o, err := s.Get(ctx, meta.Key{Kind: v1.BundleKind.Name, Name: name})
		if err != nil {
			return nil, err
		}
		return pki.ParseSigningKeys(strings.Join(o.(*v1.Bundle).Spec.Verify, "\n"))
	})
	if err != nil {
		return out, err
	}
	out = rpc.AppliedBundle{Name: b.Name, Number: b.Number, Signer: b.Signer.String(), Again: s.last == b.Digest}
	r := bundle.Receipt{Cluster: "abc", Node: "n1", Time: pki.Now(), Bundle: b.Name, Number: b.Number, Images: []bundle.Image{{Name: "warren.io/hello:1"}}}
	for {
		f, in, err := b.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return out, err
		}
		if f.IsManifest() && !out.Again {
			data, err := io.ReadAll(in)
			if err != nil {
				return out, err
			}
			docs, err := manifest.Reader{}.Parse(manifest.Text{Name: f.Name, Data: data})
			if err != nil {
				return out, err
			}
			for _, d := range docs {
				out.Steps = append(out.Steps, ctl.RefName(d.Object.Key().Kind, d.Object.Key().Name)+" created")
			}
		}
		r.Images[0].Layers = append(r.Images[0].Layers, "sha256:"+f.SHA256)
	}
	if s.last == "" {
		out.Notes = []string{"node n2 has not received the images: it is Down"}
	}
	s.last = b.Digest
	cert, key, err := pki.NewSigningKey(filepath.Join(s.dir, "keys-of-n1"), "n1")
	if err != nil {
		return out, err
	}
	ca, err := os.ReadFile(filepath.Join(s.dir, "keys-of-n1", "ca.crt"))
	if err != nil {
		return out, err
	}
	out.Receipt, err = r.Sign(cert, key)
	return out, errors.Join(err, os.WriteFile(filepath.Join(s.dir, "ca.crt"), ca, 0o600))
}

// A key that is in ssh-agent signs, too.
func TestKeyOfAgent(t *testing.T) {
	dir := t.TempDir()
	if err := packed(dir); err != nil {
		t.Fatal(err)
	}
	private, err := ssh.ParseRawPrivateKey([]byte(theirKey))
	if err != nil {
		t.Fatal(err)
	}
	ring := agent.NewKeyring()
	l, err := net.Listen("unix", filepath.Join(dir, "agent"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { _ = agent.ServeAgent(ring, c) }()
		}
	}()
	p := &ctl.Program{Getenv: func(string) string { return filepath.Join(dir, "agent") }}
	if _, err := bundleverb.SigningKey(p, filepath.Join(dir, "key.pub")); err == nil ||
		!strings.Contains(err.Error(), "ssh-agent does not have the key anna@example.com") {
		t.Errorf("before it has the key: %v", err)
	}
	if err := ring.Add(agent.AddedKey{PrivateKey: private}); err != nil {
		t.Fatal(err)
	}
	key, err := bundleverb.SigningKey(p, filepath.Join(dir, "key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	text, err := pki.SignSSH([]byte("x"), key, bundle.Namespace)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pki.VerifySSH([]byte("x"), text, bundle.Namespace, []pki.SigningKey{{PublicKey: key.PublicKey()}}); err != nil {
		t.Error(err)
	}
}

//go:build e2e

package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// withFile returns an image with an additional layer of one file.
func withFile(t *testing.T, img ggcr.Image, name, text string) ggcr.Image {
	t.Helper()
	data := tarWith(t, name, []byte(text))
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil })
	if err != nil {
		t.Fatal(err)
	}
	if img, err = mutate.AppendLayers(img, layer); err != nil {
		t.Fatal(err)
	}
	return img
}

func sizeOf(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// TestBundles runs a site without a link from a stick. Truncated bundles change nothing, old ones are refused, and with the receipt the
// next bundle has only the changed file.
func TestBundles(t *testing.T) {
	t.Parallel()
	w, desk := harness.New(t).Add("a"), t.TempDir()
	stick := filepath.Join(desk, "stick")
	at := func(name string) string { return filepath.Join(desk, name) }
	w.StartAlone("--bundles", stick)
	w.AwaitReady()
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "anna", "-f", at("key")).Must()
	public, err := os.ReadFile(at("key.pub"))
	if err != nil {
		t.Fatal(err)
	}
	base := largeImage(t, "base", 10<<20)
	create := func(out, tag string, more ...string) {
		t.Helper()
		writeArchive(t, at(tag+".tar"), "warren.io/shop:"+tag, withFile(t, base, "page", tag))
		write(t, at("site/shop.yaml"), service("shop", "image: warren.io/shop:"+tag))
		args := append([]string{"bundle", "create", "-f", at("site"), "--name", "site", "--image", at(tag + ".tar"), "--key", at("key"), "-o", at(out)}, more...)
		t.Log(w.Ctl(args...))
	}
	status := func() v1.BundleStatus { return harness.First[v1.Bundle](w, "bundles").Status }
	create("one.bundle", "1")
	contains(t, "verify", w.Ctl("bundle", "verify", at("one.bundle"), "--signers", at("key.pub")), "signed by", "anna (SHA256:", "warren.io/shop:1", "service/shop")

	if r := w.Try("bundle", "apply", at("one.bundle")); r.Code != 1 || !strings.Contains(r.Stderr, `accepts no bundles called "site"`) {
		t.Errorf("nobody has allowed it: %+v", r)
	}
	w.Apply("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [\"" + strings.TrimSpace(string(public)) + "\"]}\n")

	// The stick is pulled out half-way, and the node loses power half-way.
	whole, err := os.ReadFile(at("one.bundle"))
	if err != nil {
		t.Fatal(err)
	}
	write(t, at("half.bundle"), string(whole[:len(whole)*2/3]))
	if r := w.Try("bundle", "apply", at("half.bundle")); r.Code != 1 || !strings.Contains(r.Stderr, "is truncated") {
		t.Errorf("half of it: %+v", r)
	}
	slow, fast, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	apply := w.Program(w.Binary("warrenctl"), "bundle", "apply", "-")
	apply.Stdin = slow
	if err := apply.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := fast.Write(whole[:len(whole)/2]); err != nil { // returns when most of it was read
		t.Fatal(err)
	}
	w.KillWarren()
	if fast.Close(); apply.Wait() == nil {
		t.Error("it was applied by a node that was killed")
	}
	w.StartAlone("--bundles", stick)
	w.AwaitReady()
	if st := status(); st.Number != 0 || len(harness.Items[json.RawMessage](w, "services")) != 0 || listImages(w)["warren.io/shop:1"] != "" {
		t.Fatalf("half of a bundle has changed something: %+v, %s", st, w.Ctl("image", "list"))
	}

	out := w.Ctl("bundle", "apply", at("one.bundle"))
	contains(t, "apply", out, "service/shop created", "of anna (SHA256:", "one.receipt")
	w.AwaitTask("shop", "runs", ready)
	contains(t, "get", w.Ctl("get", "bundles"), "Applied", "anna")
	contains(t, "audit", w.Ctl("audit"), "of anna (SHA256:", "brought by")
	if r := w.Try("bundle", "apply", at("one.bundle")); r.Code != 1 || !strings.Contains(r.Stderr, "already") {
		t.Errorf("once more: %+v", r)
	}

	// One file of the image changes.
	create("two.bundle", "2", "--receipt", at("one.receipt"), "--authority", filepath.Join(w.DataDir, "keys", "ca.crt"))
	first, second := sizeOf(t, at("one.bundle")), sizeOf(t, at("two.bundle"))
	t.Logf("the first bundle has %d bytes, the second %d: %.2f %%", first, second, 100*float64(second)/float64(first))
	if second*100 > first*15 {
		t.Error("the second bundle is not small")
	}
	if err := os.MkdirAll(stick, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"one.bundle", "two.bundle"} { // the old one is still there
		if err := os.Link(at(name), filepath.Join(stick, name)); err != nil {
			t.Fatal(err)
		}
	}
	w.Await("the second is applied from the stick", func() bool { return strings.Contains(w.Service("shop").Spec.Image, ":2") })
	w.AwaitTask("shop", "runs the second", func(task v1.Task) bool { return ready(task) && strings.HasSuffix(task.Spec.Image, ":2") })
	w.Await("the receipt is on the stick", func() bool { _, err := os.Stat(filepath.Join(stick, "two.receipt")); return err == nil })
	numberTwo := status().Number
	if r := w.Try("bundle", "apply", at("one.bundle")); r.Code != 1 || !strings.Contains(r.Stderr, "only newer ones are accepted") {
		t.Errorf("the first after the second: %+v", r)
	}

	// An image may also come from a node. The stick is read-only and mounted in a subdirectory.
	write(t, at("site/shop.yaml"), service("shop", "image: warren.io/shop:2\nenv: {N: '3'}"))
	if err := os.MkdirAll(at("locked"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.Ctl("bundle", "create", "-f", at("site"), "--name", "site", "--image", "warren.io/shop:2", "--key", at("key"), "-o", at("locked/three.bundle"))
	if third := sizeOf(t, at("locked/three.bundle")); third < first*9/10 {
		t.Errorf("one without a receipt has %d bytes, and the first %d", third, first)
	}
	usb := filepath.Join(stick, "usb")
	if err := errors.Join(os.Mkdir(usb, 0o755), syscall.Mount(at("locked"), usb, "", syscall.MS_BIND, ""),
		syscall.Mount("", usb, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, "")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(usb, syscall.MNT_DETACH) })
	w.Await("the third is applied", func() bool { return status().Number > numberTwo })
	w.AwaitTask("shop", "runs the third", func(task v1.Task) bool { return ready(task) && len(task.Spec.Env) == 1 })
	w.Await("that there is no receipt is told", func() bool {
		log, err := os.ReadFile(w.LogFile)
		return err == nil && strings.Contains(string(log), "the receipt of a bundle cannot be written beside it")
	})

	// A bundle arrives while the node is off.
	w.Terminate()
	write(t, at("site/shop.yaml"), service("shop", "image: warren.io/shop:2\nenv: {N: '4', M: '4'}"))
	w.Ctl("bundle", "create", "-f", at("site"), "--name", "site", "--image", at("2.tar"), "--key", at("key"), "-o", filepath.Join(stick, "four.bundle"))
	w.StartAlone("--bundles", stick)
	w.AwaitReady()
	w.AwaitTask("shop", "runs the fourth", func(task v1.Task) bool { return ready(task) && len(task.Spec.Env) == 2 })
}

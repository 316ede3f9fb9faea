package loader

import (
	"bytes"
	"cmp"
	"fmt"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// Limits of bytes after expansion. Many documents, files or projects may each stay within their own limits.
const (
	maxSubstitutedFile = 16 << 20 // of Kubernetes
	maxExpandedTree    = 128 << 20
)

func (l *loader) mostBytes() int { return cmp.Or(l.MostBytes, maxExpandedTree) }

func (l *loader) errExpands() error {
	return fmt.Errorf("expands to more than %d MiB together with the other files: warrenctl help limits", l.mostBytes()>>20)
}

// readToCopy reads a file for an object, and counts it at once. Each object gets a copy, and thousands may name one file.
func (l *loader) readToCopy(name string) ([]byte, error) {
	data, err := l.tree.ReadFile(name)
	if l.copied+len(data) > l.mostBytes() {
		return nil, l.errExpands()
	}
	l.copied += len(data)
	return data, err
}

// spend counts bytes that were made of a file.
func (c *conversion) spend(file string, size int) {
	if c.isSpent() {
		return
	}
	c.expanded += size
	if c.isSpent() {
		c.fail(file, 0, "%v", c.errExpands())
	}
}

// isSpent reports whether the tree has been refused as too large.
func (c *conversion) isSpent() bool { return c.expanded > c.mostBytes() }

// spendObjects counts objects by the size of their JSON.
func (c *conversion) spendObjects(file string, objects []meta.Object) {
	for _, o := range objects {
		if c.isSpent() {
			return
		}
		data, err := meta.Encode(o)
		c.report(file, err)
		c.spend(file, len(data))
	}
}

// expandedSize returns the bytes of a part with its edits, and with its aliases expanded.
func (p *part) expandedSize() int {
	if p.edited {
		return manifest.ExpandedSize(p.docs...)
	}
	if !bytes.ContainsRune(p.Text, '&') {
		return len(p.Text)
	}
	docs, _ := p.Documents() // its reader reports the mistake
	return manifest.ExpandedSize(docs...)
}

package compose

import (
	"errors"
	"io"
	"io/fs"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose/upload"
)

// partsKey is the key of the Secret of a large directory.
const partsKey = "parts"

// uploaded says where tasks find the files of a directory.
type uploaded struct{ secret, key, image string }

// uploadDir adds the Secret of a directory, and its image if it is too large for that.
func (c *converter) uploadDir(here []string, dir string) (uploaded, bool) {
	near, _ := c.relative(dir)
	files, nested := uploaded{secret: c.dirName(dir), key: archiveKey}, c.nestedVolumes(dir)
	ok := c.addSecret(here, files.secret, near, func() (key string, data []byte, err error) {
		if _, err := c.tree.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			data, err = packEmpty(0o755, 0, 0)
			return archiveKey, data, err
		}
		if c.images[files.secret] == nil {
			data, err = pack(c.tree, dir, ".", nested)
			if !errors.Is(err, errTooLarge) || c.large == nil {
				return archiveKey, data, err
			}
			write := func(w io.Writer) error { return packLarge(w, c.large, dir, nested) }
			image, err := upload.NewImage(files.secret+":files", write)
			if err != nil {
				return "", nil, err
			}
			c.images[files.secret] = image
		}
		return partsKey, c.images[files.secret].Keys(), nil
	})
	if image := c.images[files.secret]; image != nil {
		files.key, files.image = partsKey, image.Ref()
	}
	return files, ok
}

// archive adds the Secret with the small archive of near.
func (c *converter) archive(here []string, secret, near string, pack func() ([]byte, error)) bool {
	return c.addSecret(here, secret, near, func() (string, []byte, error) {
		data, err := pack()
		return archiveKey, data, err
	})
}

// addSecret adds the Secret with the files of near, unless another mount has done that.
func (c *converter) addSecret(here []string, secret, near string, read func() (key string, data []byte, _ error)) bool {
	c.claimName(here, "secret", secret, "./"+near)
	if c.secrets[secret] != nil {
		return true
	}
	key, data, err := read()
	const wayOn = "put it into the image, or name a volume in its place and fill that: warrenctl volume import"
	switch {
	case errors.Is(err, errTooLarge):
		c.refuse(here, "%s is too large: a single file, or a directory that apply does not send itself, may have %s when compressed, "+
			"and else %s in %d files; %s", near, meta.Bytes(v1.MaxData), meta.Bytes(upload.Small.Bytes), upload.Small.Entries, wayOn)
	case errors.Is(err, errTooLargeForImage):
		c.refuse(here, "%s is too large: a directory may have %s in %d files; %s", near, meta.Bytes(upload.Large.Bytes), upload.Large.Entries, wayOn)
	case err != nil:
		c.refuse(here, "%s %v", near, err)
	default:
		c.secrets[secret] = secretOf(secret, key, data)
	}
	return err == nil
}

// Images returns the large directories, which have to be sent before the objects that name them.
func (p *Project) Images() (all []*upload.Image) {
	for _, name := range meta.SortedKeys(p.options.images) {
		all = append(all, p.options.images[name])
	}
	return all
}

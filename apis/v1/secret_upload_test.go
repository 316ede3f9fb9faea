package v1

import (
	"bytes"
	"compress/gzip"
	"errors"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestUploadIsComparedByItsFiles(t *testing.T) {
	compress := func(text string, level int) []byte {
		var out bytes.Buffer
		w, _ := gzip.NewWriterLevel(&out, level)
		if _, err := w.Write([]byte(text)); errors.Join(err, w.Close()) != nil {
			t.Fatal("cannot compress")
		}
		return out.Bytes()
	}
	same := compress("files", gzip.NoCompression)
	for name, c := range map[string]struct {
		key     string
		value   []byte
		changes bool
	}{
		"compressed differently": {UploadKey, same, false},
		"other files":            {UploadKey, compress("others", gzip.BestCompression), true},
		"truncated":              {UploadKey, same[:len(same)-8], true},
		"no archive":             {UploadKey, []byte("files"), true},
		"no upload":              {"dump.gz", same, true},
	} {
		var was, is SecretSpec
		was.Put(c.key, compress("files", gzip.BestCompression))
		was.Prepare(nil, &meta.Problems{})
		is.Put(c.key, c.value)
		is.Prepare(&was, &meta.Problems{})
		if changes := !slices.Equal(was.Keys, is.Keys); changes != c.changes {
			t.Errorf("%s: the Secret changes: %t, want %t", name, changes, c.changes)
		}
	}
}

package undo

import (
	"bytes"
	"compress/gzip"
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestCompressionIsNoChange(t *testing.T) {
	uploadOf := func(text string, level int) *v1.Secret {
		var out bytes.Buffer
		w, _ := gzip.NewWriterLevel(&out, level)
		if _, err := w.Write([]byte(text)); errors.Join(err, w.Close()) != nil {
			t.Fatal("cannot compress")
		}
		s := meta.New[v1.Secret]("site")
		s.Spec.Put(v1.UploadKey, out.Bytes())
		return s
	}
	good := uploadOf("files", gzip.BestCompression)
	for text, want := range map[string]bool{"files": true, "others": false} {
		if got := isUnchanged(good, uploadOf(text, gzip.NoCompression)); got != want {
			t.Errorf("%s: unchanged = %t, want %t", text, got, want)
		}
	}
}

package sites

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	v1 "warren.io/warren/apis/v1"
	notifications "warren.io/warren/controllers/addons/alerts"
	webhook "warren.io/warren/runtime/addons/alerts"
	"warren.io/warren/runtime/manifest/textfile"
)

// sendNotice posts a message once.
type sendNotice func(context.Context, notifications.Message) error

// openWebhook reads a directory with the file url, and optionally key and ca, as in the Secret of a Notification.
// Its errors do not quote the files.
func openWebhook(dir string, format v1.NotificationFormat) (sendNotice, error) {
	values := map[string][]byte{}
	for _, name := range []string{"url", "key", "ca"} {
		text, err := textfile.Read(filepath.Join(dir, name))
		switch {
		case err == nil:
			values[name] = text
		case name == "url" || !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	to, err := notifications.Webhook{Format: format}.With(values)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return func(ctx context.Context, m notifications.Message) error { return webhook.Sender{}.Send(ctx, to, m) }, nil
}

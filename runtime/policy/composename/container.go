package composename

import (
	"crypto/sha256"
	"fmt"

	v1 "warren.io/warren/apis/v1"
)

// ContainerID returns the ID that a task has on the Docker socket. Nothing stores it, and managers and nodes of all
// releases have to agree on it.
func ContainerID(t *v1.Task) string {
	m := &t.Metadata
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, m.Name, " ", m.UID, " ", m.Created.Unix())))
}

package ctl

import (
	"bufio"
	"context"
	"fmt"
	"strings"
)

// Confirm asks the user, if there is a terminal.
func (p *Program) Confirm(ctx context.Context) bool {
	if !p.Interactive {
		return false
	}
	_, _ = fmt.Fprint(p.Err, "Type yes to continue: ")
	answer := make(chan string, 1)
	go func() { // an interrupt does not end the read
		line, _ := bufio.NewReader(p.In).ReadString('\n')
		answer <- line
	}()
	select {
	case line := <-answer:
		return strings.TrimSpace(line) == "yes"
	case <-ctx.Done():
		return false
	}
}

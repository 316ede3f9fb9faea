// Command lifecycle runs in the tasks of tests that are about the order in which tasks start and stop.
package main

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	switch os.Args[1] {
	case "till": // takes a while to save its last sale at an address, and writes the result to a file
		<-stop
		time.Sleep(2 * time.Second)
		result := "saved"
		if _, err := net.DialTimeout("tcp", os.Args[2], 8*time.Second); err != nil {
			result = err.Error()
		}
		check(os.WriteFile(os.Args[3], []byte(result), 0o644))
		return
	case "plc":
		go plc()
	case "poller":
		c, err := net.Dial("tcp", os.Args[2])
		check(err)
		defer c.Close()
	case "parent": // leaves a child behind
		child := exec.Command(os.Args[0], "idle")
		child.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		check(child.Start())
	case "true":
		return
	}
	<-stop
}

// plc logs its connections.
func plc() {
	l, err := net.Listen("tcp", ":502")
	check(err)
	for {
		c, err := l.Accept()
		check(err)
		fmt.Println("opened")
		go func() {
			_, _ = io.Copy(io.Discard, c)
			fmt.Println("closed")
		}()
	}
}

func check(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// lookup prints the addresses of a name, or an error.
func lookup(name string) {
	found, err := net.DefaultResolver.LookupHost(context.Background(), name)
	var not *net.DNSError
	switch {
	case errors.As(err, &not) && not.IsNotFound:
		fmt.Println("not found")
	case err != nil:
		fmt.Println(err)
	}
	slices.Sort(found)
	fmt.Println(strings.Join(found, " "))
}

// dial prints "connected", or why there is no TCP connection to an address.
func dial(address string) {
	c, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		fmt.Println(err)
		return
	}
	_ = c.Close()
	fmt.Println("connected")
}

// lookups resolves a name 100 times a second until its input ends, each time independently, and prints failures.
func lookups(name string) {
	end := make(chan struct{})
	go func() {
		_, _ = os.Stdin.Read(make([]byte, 1))
		close(end)
	}()
	each := time.NewTicker(10 * time.Millisecond)
	defer each.Stop()
	results := make(chan error, 1000)
	began, asked, failed := time.Now(), 0, 0
	take := func(err error) {
		if err != nil {
			failed++
			fmt.Println(err)
		}
	}
	under := 0
	for ending := false; !ending || under > 0; {
		select {
		case <-end:
			end, ending = nil, true
		case <-each.C:
			if !ending {
				asked, under = asked+1, under+1
				go func() {
					_, err := net.DefaultResolver.LookupHost(context.Background(), name)
					results <- err
				}()
			}
		case err := <-results:
			under--
			take(err)
		}
	}
	fmt.Printf("in %s asked %d failed %d\n", time.Since(began).Round(time.Millisecond), asked, failed)
}

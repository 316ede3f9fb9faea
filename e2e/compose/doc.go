// Package compose runs one Compose project with a real Docker engine and with Warren, and makes the same observations on both.
package compose

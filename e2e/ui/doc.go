// Package ui tests the page of warrenctl ui in headless Chromium, against real nodes. With SCREENSHOTS=DIR the tests save what they see.
package ui

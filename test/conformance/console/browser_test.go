// SPDX-License-Identifier: Apache-2.0

// Package console_test looks at the console with a browser, and at the JSON API with its description.
package console_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/millrace/millrace/internal/testkit"
)

// A browser is a page of Chromium, whose errors fail the test.
type browser struct {
	t   testing.TB
	ctx context.Context

	mu     sync.Mutex
	errors []string
}

func openBrowser(t testing.TB) *browser {
	t.Helper()
	path := testkit.Program(t, "chromium")
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // which refuses root
	}
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	ctx, stop = chromedp.NewContext(ctx)
	t.Cleanup(stop)
	b := &browser{t: t, ctx: ctx}
	if err := chromedp.Listen(ctx, b.hear); err != nil {
		t.Fatal(err)
	}
	if _, err := chromedp.Call(ctx, log.Enable, cdp.Empty{}); err != nil {
		t.Fatal(err)
	}
	return b
}

// hear notes errors of the page.
func (b *browser) hear(event any) {
	var text string
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		text = fmt.Sprint(e.ExceptionDetails.Text, " ", e.ExceptionDetails.Exception.Description)
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning {
			for _, a := range e.Args {
				text += fmt.Sprint(string(a.Value), a.Description, " ")
			}
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError || e.Entry.Level == log.EntryLevelWarning {
			text = e.Entry.Text + " " + e.Entry.URL
		}
	}
	if text != "" {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.errors = append(b.errors, text)
	}
}

// run does something in the browser.
func (b *browser) run[T any](action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, stop := context.WithTimeout(b.ctx, patience)
	defer stop()
	v, err := chromedp.Run(ctx, action)
	if err != nil {
		b.picture("failed")
		b.check()
		b.t.Fatal(err)
	}
	return v
}

// check fails the test if the page had errors.
func (b *browser) check() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.errors {
		b.t.Errorf("error in the browser: %s", e)
	}
	b.errors = nil
}

// forgiveRequests forgets the errors of requests that the test has made fail.
func (b *browser) forgiveRequests() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.errors = slices.DeleteFunc(b.errors, func(e string) bool { return strings.HasPrefix(e, "Failed to load resource") })
}

// within lends the browser to a subtest, until the returned function checks for errors.
func (b *browser) within(t testing.TB) (end func()) {
	outer := b.t
	b.t = t
	return func() {
		b.check()
		b.t = outer
	}
}

// await waits until an expression is true.
func (b *browser) await(what string) {
	b.t.Helper()
	b.run(chromedp.Poll[chromedp.Void](what, chromedp.WithPollingTimeout(patience)))
}

// open loads a page anew, also if only what is behind the # differs.
func (b *browser) open(address string) {
	b.t.Helper()
	b.run(chromedp.Steps(chromedp.Navigate("about:blank"), chromedp.Navigate(address)))
}

// show opens a page at a width, waits for it, and looks at what every page must be.
func (b *browser) show(address, ready string, width int64, name string) {
	b.t.Helper()
	b.run(chromedp.EmulateViewport(width, 900))
	b.open(address)
	b.await(ready)
	if scroll, frame := b.run(chromedp.Evaluate[int](`document.documentElement.scrollWidth`)), b.run(chromedp.Evaluate[int](`innerWidth`)); scroll > frame {
		b.t.Errorf("%s: the page is %d wide, in a window of %d", name, scroll, frame)
	}
	if b.run(chromedp.Title()) == "run" {
		b.t.Errorf("%s: markup in a record has run", name)
	}
	b.picture(fmt.Sprintf("%s-%d", name, width))
	b.check()
}

// picture keeps what the page looks like, if SHOTS names a folder.
func (b *browser) picture(name string) {
	b.t.Helper()
	dir := os.Getenv("SHOTS")
	if dir == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".png"), png, 0o600); err != nil {
		b.t.Fatal(err)
	}
}

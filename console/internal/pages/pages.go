// SPDX-License-Identifier: Apache-2.0

// Package pages serves the console's web pages: static files that need no build step and load nothing from other hosts.
package pages

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
)

// Style is the path prefix of the files that the login page needs.
const Style = "/files/style"

//go:embed files
var embedded embed.FS

// read returns the content of an embedded file.
func read(name string) []byte {
	b, err := fs.ReadFile(embedded, "files/"+name)
	if err != nil { // the file is embedded, so this is a bug
		panic(err)
	}
	return b
}

// Handler serves the pages. The URL's fragment selects the page in the browser.
func Handler() http.Handler {
	index := read("index.html")
	policy := "default-src 'none'; script-src 'self' 'sha256-" + hashOf(index, "<script type=\"importmap\">", "</script>") + "'; style-src 'self'; connect-src 'self'; " +
		"img-src 'self' data:; worker-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { page(w, http.StatusOK, index) })
	mux.HandleFunc("GET /licenses", text("vendor/THIRD_PARTY", "text/plain; charset=utf-8"))
	mux.HandleFunc("GET /openapi.json", text("openapi.json", "application/json"))
	sum := fmt.Sprintf("%x", sha256.Sum256(all()))
	served := http.StripPrefix("/", http.FileServerFS(embedded))
	mux.HandleFunc("GET /files/", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"`+sum[:16]+`"`) // one ETag for all files of a build
		w.Header().Set("Cache-Control", "no-cache")
		served.ServeHTTP(w, r)
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "no-referrer")
		mux.ServeHTTP(w, r)
	})
}

// Login serves the page that asks for the token.
func Login(w http.ResponseWriter, r *http.Request, status int) {
	login := read("login.html")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'sha256-"+hashOf(login, "<script>", "</script>")+"'; "+
		"style-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	wrong := ""
	if status == http.StatusForbidden {
		wrong = "Wrong token."
	}
	// The login page may be served at any path, so its links need the relative path to the console's root.
	root := "./" + strings.Repeat("../", max(strings.Count(r.URL.EscapedPath(), "/")-1, 0))
	page(w, status, []byte(strings.NewReplacer("{{wrong}}", wrong, "{{root}}", root).Replace(string(login))))
}

func page(w http.ResponseWriter, status int, text []byte) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(text) // the client may have disconnected
}

func text(name, kind string) http.HandlerFunc {
	b := read(name)
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", kind)
		_, _ = w.Write(b) // the client may have disconnected
	}
}

// hashOf returns the Content-Security-Policy hash of the inline script between two markers in a page.
func hashOf(page []byte, before, after string) string {
	_, rest, _ := bytes.Cut(page, []byte(before))
	script, _, _ := bytes.Cut(rest, []byte(after))
	sum := sha256.Sum256(script)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// all returns the concatenated content of all files.
func all() []byte {
	var b []byte
	err := fs.WalkDir(embedded, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := fs.ReadFile(embedded, name)
		b = append(b, text...)
		return err
	})
	if err != nil {
		panic(err)
	}
	return b
}

// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"errors"
	"flag"
	"strings"
	"testing"
)

func TestStrayArgumentsAreRefused(t *testing.T) {
	if err := checkNoArgs(nil); err != nil {
		t.Errorf("no arguments: %v", err)
	}
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"127.0.0.1:9092", "--listen", "127.0.0.1:0"}, `"127.0.0.1:9092": to run on a cluster, use --brokers 127.0.0.1:9092`},
		{[]string{"orders"}, `"orders" (-h`},
	} {
		if err := checkNoArgs(tt.args); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: %v, want an error with %q", tt.args, err, tt.want)
		}
	}
}

func TestAWrongFlagIsAnsweredWithOneLine(t *testing.T) {
	var printed strings.Builder
	fs := flag.NewFlagSet("orders", flag.ExitOnError)
	fs.SetOutput(&printed)
	fs.Usage = fs.PrintDefaults
	fs.Int("port", 1, "a port")
	for _, args := range [][]string{{"--prot", "2"}, {"--port", "two"}, {"--port"}} {
		err := readFlags(fs, args)
		if err == nil || !strings.Contains(err.Error(), args[0][2:]) || strings.Contains(err.Error(), "\n") || printed.Len() > 0 {
			t.Errorf("%q: %v, and %q is printed, want a line that names the flag", args, err, &printed)
		}
	}
	if err := readFlags(fs, []string{"-h"}); !errors.Is(err, flag.ErrHelp) || !strings.Contains(printed.String(), "a port") {
		t.Errorf("-h: %v, and %q is printed, want the flags", err, &printed)
	}
	if err := readFlags(fs, []string{"--port=3", "x"}); err != nil || fs.Arg(0) != "x" {
		t.Errorf("right flags: %v, rest %q", err, fs.Args())
	}
}

func TestSizesOfFlags(t *testing.T) {
	tests := []struct {
		text string
		want int64 // 0: refused
	}{
		{"1024", 1024},
		{"64K", 64 << 10},
		{"512M", 512 << 20},
		{"2GiB", 2 << 30},
		{"", 0},
		{"0", 0},
		{"-1G", 0},
	}
	for _, tt := range tests {
		var s size
		err := s.Set(tt.text)
		if int64(s) != tt.want || (err == nil) != (tt.want > 0) {
			t.Errorf("size %q is %d with error %v, want %d", tt.text, s, err, tt.want)
		}
	}
}

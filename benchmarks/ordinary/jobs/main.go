// SPDX-License-Identifier: Apache-2.0

package jobs

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/benchmarks/internal/profile"
)

// Main runs the job that the flags name. Like a user's program, it calls millrace.Main and changes no setting. It also
// takes these commands on its standard input, and responds to each with "ok":
//
//	profile NAME   starts a CPU profile in the file NAME.cpu
//	end            ends the profile, and writes all allocations so far to NAME.mem
func Main() {
	job := flag.String("job", "", "the `name` of the job")
	id := flag.String("id", "", "the application `id`, with which the names of all topics begin")
	millrace.ParseFlags()
	t, err := topology(*job, *id)
	exitOn(err)
	var commands sync.WaitGroup
	commands.Go(func() { exitOn(serve()) })
	millrace.Main(t)
	commands.Wait()
}

// serve executes commands until the standard input ends.
func serve() (err error) {
	end := func() error { return nil }
	for in := bufio.NewScanner(os.Stdin); in.Scan(); fmt.Println("ok") {
		if name, ok := strings.CutPrefix(in.Text(), "profile "); ok {
			end, err = profile.Start(name)
		} else {
			err = end()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "app:", err)
		os.Exit(1)
	}
}

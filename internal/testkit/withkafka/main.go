// SPDX-License-Identifier: Apache-2.0

// Withkafka runs a command whose tests all share one Apache Kafka node.
//
//	go run ./internal/testkit/withkafka go test ./test/e2e
package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: withkafka COMMAND [ARGUMENT...]")
		os.Exit(2)
	}
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := kafkatest.Share(context.Background(), cmd); err != nil {
		fmt.Fprintln(os.Stderr, "withkafka:", err)
		os.Exit(1)
	}
}

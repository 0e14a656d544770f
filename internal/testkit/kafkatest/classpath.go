// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// classpath returns what Apache Kafka and its tools run from; it skips the test
// where they can't be had, and fails it under CI=true.
func classpath(t testing.TB) string {
	t.Helper()
	testkit.Integration(t)
	cp, err := kafkanode.Classpath()
	if err != nil {
		testkit.Missing(t, fmt.Errorf("Apache Kafka: %w", err))
	}
	return cp
}

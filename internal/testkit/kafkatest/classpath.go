// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// classpath returns the class path of Apache Kafka and its tools. If they are unavailable it skips the test, or fails
// it under CI=true.
func classpath(t testing.TB) string {
	t.Helper()
	testkit.Integration(t)
	cp, err := kafkanode.Classpath()
	if err != nil {
		testkit.Missing(t, fmt.Errorf("Apache Kafka: %w", err))
	}
	return cp
}

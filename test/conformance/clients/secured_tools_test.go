// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// securedTools manages a user, its ACLs and its quotas with kafka-configs and kafka-acls, and has it write in between.
func securedTools(t *testing.T, b *secured, out *outcomes) {
	const acls, configs, billing = "AclCommand", "ConfigCommand", " --entity-type users --entity-name billing"
	admin, other := toolsOf(t, b, securetest.Admin, out), toolsOf(t, b, shop, out)
	write := func(step, want string) {
		e := errand{login: b.login(t, "SCRAM-SHA-512", "billing"), Topic: hidden, Count: 1}
		settle(t.Context(), func() bool { return cause(franzErrand(t.Context(), e)) == want })
		out.got("billing writes", step, cause(franzErrand(t.Context(), e)))
	}
	admin("add a user", configs, "--alter --add-config SCRAM-SHA-512=[iterations=8192,password=billing-secret]"+billing)
	write("without ACLs", "topic refused")
	admin("add a producer", acls, "--add --allow-principal User:billing --producer --topic hidden --transactional-id billing")
	admin("add a consumer", acls, "--add --allow-principal User:billing --consumer --topic hid --group billing --resource-pattern-type prefixed")
	admin("deny a host", acls, "--add --deny-principal User:billing --deny-host 192.0.2.1 --operation All --topic hidden")
	write("as a producer", "done")
	admin("list by principal", acls, "--list --principal User:billing")
	admin("list by match", acls, "--list --topic hidden --resource-pattern-type match")
	other("list without the right", acls, "--list")
	other("add without the right", acls, "--add --allow-principal User:shop --operation All --cluster")
	admin("remove", acls, "--remove --force --topic hidden")
	admin("remove by match", acls, "--remove --force --topic hidden --resource-pattern-type match")
	write("after the removal", "topic refused")

	admin("set quotas", configs, "--alter --add-config producer_byte_rate=1048576,request_percentage=50"+billing)
	admin("set a quota of an address", configs, "--alter --add-config connection_creation_rate=10 --ip 192.0.2.1")
	admin("set a negative quota", configs, "--alter --add-config producer_byte_rate=-1"+billing)
	other("set a quota without the right", configs, "--alter --add-config producer_byte_rate=1"+billing)
	admin("describe a user", configs, "--describe"+billing)
	admin("describe a user's clients", configs, "--describe --user greedy --client-defaults")
	admin("describe addresses", configs, "--describe --entity-type ips")
	admin("delete quotas", configs, "--alter --delete-config producer_byte_rate,request_percentage"+billing)
	admin("delete a user", configs, "--alter --delete-config SCRAM-SHA-512"+billing)
	write("after its deletion", "login refused")
	admin("describe all users", configs, "--describe --entity-type users")
}

var thrown = regexp.MustCompile(`common\.errors\.\w+`)

// toolsOf returns a function that runs a tool as a user. The outcome is the sorted lines that it prints, or its exception.
func toolsOf(t *testing.T, b *secured, user string, out *outcomes) func(step, class, args string) {
	cp, err := kafkanode.Classpath()
	if err != nil {
		t.Skipf("Apache Kafka: %v", err)
	}
	logging := filepath.Join(t.TempDir(), "log4j2.yaml")
	must(t, kafkanode.WriteLogging(logging))
	j := &java{&franz{ctx: t.Context(), addr: b.addrs["SASL_SSL"], out: out}, cp, logging}
	config := fileOf(t, "security.protocol=SASL_SSL", "ssl.truststore.type=PEM", "ssl.truststore.location="+b.site.CA.File, "sasl.mechanism=SCRAM-SHA-256",
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", user, securetest.Password(user)))
	return func(step, class, args string) {
		line := j.command(class, append(strings.Fields(args), "--command-config", config)...)
		var stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
		cmd.Stderr = &stderr
		printed, err := cmd.Output()
		if err != nil {
			out.got(class, step, fmt.Sprint(err, " ", thrown.FindString(string(printed)+stderr.String())))
			return
		}
		lines := strings.FieldsFunc(string(printed), func(r rune) bool { return r == '\n' || r == '\t' })
		for i, l := range lines { // Apache Kafka lists configs in the order of a hash table
			if head, list, ok := strings.Cut(l, " are "); ok {
				lines[i] = head + " are " + strings.Join(slices.Sorted(strings.SplitSeq(list, ", ")), ", ")
			}
		}
		out.got(class, step, slices.Sorted(slices.Values(lines)))
	}
}

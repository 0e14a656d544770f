// SPDX-License-Identifier: Apache-2.0

package kafkanode

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const log4j = `log4j.rootLogger=INFO, out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.PatternLayout
log4j.appender.out.layout.ConversionPattern=[%d] %p %m (%c)%n
`

// An Older is a broker of an Apache Kafka release before 4.0, with its ZooKeeper. Both exit when this process exits for
// any reason.
type Older struct {
	Addr string

	broker, zooKeeper *Node
}

// StartOlder runs a release such as 2.8.2 in a temporary directory, and returns once it serves. Each of props is a line
// of server.properties.
func StartOlder(release string, props ...string) (*Older, error) {
	jars, err := jarsWith("kafka-"+release, "Apache Kafka "+release, []string{"test", "conformance", "older", "pom.xml"}, "-Dkafka.version="+release)
	if err != nil {
		return nil, err
	}
	addrs, err := FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	o := &Older{Addr: addrs[0]}
	host, port, _ := net.SplitHostPort(addrs[1])
	o.zooKeeper, err = runOlder(jars, "org.apache.zookeeper.server.ZooKeeperServerMain", "binding to port", "dataDir",
		"clientPortAddress="+host, "clientPort="+port, "admin.enableServer=false")
	if err != nil {
		return nil, err
	}
	o.broker, err = runOlder(jars, "kafka.Kafka", "started (kafka.server.KafkaServer)", "log.dirs", append([]string{
		"broker.id=1", "listeners=PLAINTEXT://" + o.Addr, "zookeeper.connect=" + addrs[1], "zookeeper.connection.timeout.ms=60000",
		"offsets.topic.replication.factor=1", "offsets.topic.num.partitions=4", "group.initial.rebalance.delay.ms=0",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=4",
	}, props...)...)
	if err != nil {
		o.zooKeeper.Kill()
		return nil, err
	}
	return o, nil
}

// runOlder starts a server and waits for the given text to appear in its log. dataKey is the property that names its
// data directory.
func runOlder(jars, class, until, dataKey string, props ...string) (*Node, error) {
	dir, err := os.MkdirTemp("", "kafkatest-")
	if err != nil {
		return nil, err
	}
	n := &Node{cfg: Config{Dir: dir, Remove: true}, cp: filepath.Join(jars, "*"), class: class}
	n.cfg.JVM = append(slices.Clone(ShortLife), "-Dlog4j.configuration=file:"+n.path("log4j.properties"))
	props = append(props, dataKey+"="+n.path("data"))
	for name, text := range map[string]string{"log4j.properties": log4j, "server.properties": strings.Join(props, "\n") + "\n"} {
		if err := os.WriteFile(n.path(name), []byte(text), 0o644); err != nil {
			return nil, fmt.Errorf("configure %s: %w", class, err)
		}
	}
	if err := n.run(until); err != nil {
		defer n.Kill() // deferred, because Kill removes the log that Tail reads
		return nil, fmt.Errorf("start %s: %w\n%s", class, err, n.Tail())
	}
	return n, nil
}

// Kill ends both processes, and removes their data.
func (o *Older) Kill() {
	o.broker.Kill()
	o.zooKeeper.Kill()
}

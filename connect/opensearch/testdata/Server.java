// SPDX-License-Identifier: Apache-2.0

import java.util.List;
import org.opensearch.Version;
import org.opensearch.common.settings.Settings;
import org.opensearch.env.Environment;
import org.opensearch.node.Node;
import org.opensearch.plugins.PluginInfo;
import org.opensearch.transport.Netty4ModulePlugin;

/** One node of OpenSearch on the loopback interface. Arguments: its folder, its HTTP port, its largest request. */
public class Server extends Node {
    Server(Settings settings) {
        super(new Environment(settings, null), List.of(
            new PluginInfo("netty4", "HTTP", "1", Version.CURRENT, "25", Netty4ModulePlugin.class.getName(), List.of(), false)), true);
    }

    public static void main(String[] args) throws Exception {
        new Server(Settings.builder()
            .put("path.home", args[0])
            .put("node.name", "test")
            .put("network.host", "127.0.0.1")
            .put("http.port", args[1])
            .put("http.max_content_length", args[2])
            .put("transport.port", 0)
            .put("discovery.type", "single-node")
            .put("cluster.routing.allocation.disk.threshold_enabled", false)
            .build()).start();
        Thread.currentThread().join();
    }
}

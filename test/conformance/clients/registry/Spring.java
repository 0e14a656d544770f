// SPDX-License-Identifier: Apache-2.0

import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.springframework.cloud.stream.schema.registry.client.ConfluentSchemaRegistryClient;

/** Spring Cloud Stream's client for Confluent's API, on the registry whose URL is the argument. Run it with -ea. */
public class Spring {
  public static void main(String[] args) {
    var client = new ConfluentSchemaRegistryClient();
    client.setEndpoint(args[0]);
    Schema[] versions = {order().endRecord(), order().optionalInt("n").endRecord()};
    for (int i = 0; i < versions.length; i++) {
      var registered = client.register("orders", "avro", versions[i].toString(true));
      assert registered.getSchemaReference().getVersion() == i + 1;
      assert client.fetch(registered.getId()).equals(versions[i].toString());
      assert client.fetch(registered.getSchemaReference()).equals(versions[i].toString());
    }
    try {
      client.register("orders", "avro", order().requiredInt("cents").endRecord().toString());
      assert false : "an incompatible schema was taken";
    } catch (RuntimeException e) {
      assert e.getMessage().contains("409") : e;
    }
  }

  static SchemaBuilder.FieldAssembler<Schema> order() {
    return SchemaBuilder.record("shop.Order").doc("An order.").fields().requiredString("item");
  }
}

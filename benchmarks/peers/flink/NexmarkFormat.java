// SPDX-License-Identifier: Apache-2.0

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Set;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.ReadableConfig;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.connector.sink.DynamicTableSink;
import org.apache.flink.table.connector.source.DynamicTableSource;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.factories.SerializationFormatFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalTypeRoot;

/**
 * The format "nexmark" of Flink SQL: the encoding of benchmarks/nexmark/encoding.go. A BIGINT has 8 bytes, and a STRING
 * has a 2-byte length and UTF-8. Flink finds this class through META-INF/services.
 */
public final class NexmarkFormat implements DeserializationFormatFactory, SerializationFormatFactory {
  @Override
  public String factoryIdentifier() {
    return "nexmark";
  }

  @Override
  public Set<ConfigOption<?>> requiredOptions() {
    return Set.of();
  }

  @Override
  public Set<ConfigOption<?>> optionalOptions() {
    return Set.of();
  }

  @Override
  public DecodingFormat<DeserializationSchema<RowData>> createDecodingFormat(DynamicTableFactory.Context c, ReadableConfig o) {
    return new DecodingFormat<>() {
      @Override
      public DeserializationSchema<RowData> createRuntimeDecoder(DynamicTableSource.Context context, DataType row) {
        return new Decoder(isText(row), context.createTypeInformation(row));
      }

      @Override
      public ChangelogMode getChangelogMode() {
        return ChangelogMode.insertOnly();
      }
    };
  }

  @Override
  public EncodingFormat<SerializationSchema<RowData>> createEncodingFormat(DynamicTableFactory.Context c, ReadableConfig o) {
    return new EncodingFormat<>() {
      @Override
      public SerializationSchema<RowData> createRuntimeEncoder(DynamicTableSink.Context context, DataType row) {
        return new Encoder(isText(row));
      }

      @Override
      public ChangelogMode getChangelogMode() {
        return ChangelogMode.insertOnly();
      }
    };
  }

  /** Returns whether each column is a STRING. */
  private static boolean[] isText(DataType row) {
    List<DataType> columns = row.getChildren();
    boolean[] text = new boolean[columns.size()];
    for (int i = 0; i < text.length; i++) {
      text[i] = columns.get(i).getLogicalType().is(LogicalTypeRoot.VARCHAR);
    }
    return text;
  }

  private record Decoder(boolean[] text, TypeInformation<RowData> getProducedType) implements DeserializationSchema<RowData> {
    @Override
    public RowData deserialize(byte[] value) {
      ByteBuffer b = ByteBuffer.wrap(value);
      GenericRowData row = new GenericRowData(text.length);
      for (int i = 0; i < text.length; i++) {
        if (text[i]) {
          int length = Short.toUnsignedInt(b.getShort());
          row.setField(i, StringData.fromBytes(value, b.position(), length));
          b.position(b.position() + length);
        } else {
          row.setField(i, b.getLong());
        }
      }
      return row;
    }

    @Override
    public boolean isEndOfStream(RowData row) {
      return false;
    }
  }

  private record Encoder(boolean[] text) implements SerializationSchema<RowData> {
    @Override
    public byte[] serialize(RowData row) {
      byte[][] texts = new byte[text.length][];
      int size = 0;
      for (int i = 0; i < text.length; i++) {
        texts[i] = text[i] ? row.getString(i).toBytes() : null;
        size += text[i] ? Short.BYTES + texts[i].length : Long.BYTES;
      }
      ByteBuffer b = ByteBuffer.allocate(size);
      for (int i = 0; i < text.length; i++) {
        if (text[i]) {
          b.putShort((short) texts[i].length).put(texts[i]);
        } else {
          b.putLong(row.getLong(i));
        }
      }
      return b.array();
    }
  }
}

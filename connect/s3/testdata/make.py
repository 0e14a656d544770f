# SPDX-License-Identifier: Apache-2.0
# Writes pyarrow.parquet: nested values in two row groups, as another library encodes them.
from datetime import datetime, timezone
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq

item = pa.struct([("n", pa.int32()), ("tags", pa.list_(pa.string()))])
table = pa.table({
    "id": pa.array([1, 2, 3], pa.int8()),
    "big": pa.array([2**64 - 1, None, 0], pa.uint64()),
    "ratio": pa.array([0.1, None, 0.0], pa.float32()),
    "price": pa.array([Decimal("-12.30"), Decimal("0.05"), None], pa.decimal128(9, 2)),
    "at": pa.array([datetime(2024, 2, 29, 23, 59, 59, 123000, timezone.utc), None, None], pa.timestamp("ms", "UTC")),
    "lists": pa.array([[[1, None], [], None, [2]], [], None], pa.list_(pa.list_(pa.int64()))),
    "map": pa.array([[(7, {"s": "x"}), (8, None)], [], None], pa.map_(pa.int32(), pa.struct([("s", pa.string())]))),
    "items": pa.array([[{"n": 1, "tags": ["a", "b"]}, {"tags": []}], None, [None]], pa.list_(item)),
})
pq.write_table(table, "pyarrow.parquet", row_group_size=2, store_schema=False)

# SPDX-License-Identifier: Apache-2.0

# Copies the large paid orders of a CSV file to a file of JSON lines. Run in this directory:
#
#   millrace connect test pipeline.yaml
#   millrace connect run pipeline.yaml --dry-run
#   millrace connect run pipeline.yaml
name: large-orders

source:
  type: file
  path: orders.csv

mapping:
  filter: value.status == "paid" && value.quantity * value.price >= 100
  key: value.id
  value:
    order: value.id
    email: value.email.lowerAscii()
    total: round(value.quantity * value.price, 2)
    coupon: value.?coupon # left out if the order has none

sink:
  type: file
  path: large-orders.jsonl

tests:
  - name: a large paid order is kept
    input:
      - value: {id: 1, email: ADA@example.com, quantity: 3, price: 49.90, status: paid}
    output:
      - key: 1
        value: {order: 1, email: ada@example.com, total: 149.70}

  - name: small and cancelled orders are dropped
    input:
      - value: {id: 2, email: a@example.com, quantity: 1, price: 99.99, status: paid}
      - value: {id: 3, email: b@example.com, quantity: 9, price: 99.99, status: cancelled}
    output: []

  - name: an order without a price is refused
    input:
      - value: {id: 4, email: c@example.com, quantity: 1, status: paid}
    error: "no such key: price"

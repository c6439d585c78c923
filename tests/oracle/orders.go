package main

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand"
	"reflect"
	"time"

	bolt "go.etcd.io/bbolt"
)

// Order is a record of about 450 bytes, as an application stores it. Go's JSON escapes the & of its URL.
type Order struct {
	ID     int         `json:"id"`
	Mail   string      `json:"mail"`
	Status string      `json:"status"`
	URL    string      `json:"url"`
	At     time.Time   `json:"at"`
	Items  []OrderItem `json:"items"`
}

// OrderItem is one line of an Order.
type OrderItem struct {
	SKU   string  `json:"sku"`
	Count int     `json:"count"`
	Price float64 `json:"price"`
}

func randomOrder(id int, random *rand.Rand) Order {
	items := make([]OrderItem, 1+random.Intn(12))
	for n := range items {
		items[n] = OrderItem{
			SKU:   fmt.Sprintf("sku-%08d", random.Intn(1e8)),
			Count: 1 + random.Intn(9),
			Price: float64(random.Intn(1e4)) / 100,
		}
	}
	return Order{
		ID:     id,
		Mail:   fmt.Sprintf("user%d@example.org", random.Intn(1e6)),
		Status: []string{"open", "paid", "sent"}[random.Intn(3)],
		URL:    fmt.Sprintf("https://example.org/orders?id=%d&token=%x", id, random.Uint64()),
		At:     time.Unix(1700000000+int64(id), 0).UTC(),
		Items:  items,
	}
}

// putRecord stores the record number i of a generated bucket. The kinds "json-orders", "gzip-orders" and "gob-orders"
// store an Order as one value, and "bucket-orders" as a bucket of three keys.
func putRecord(b *bolt.Bucket, spec bulk, i int, random *rand.Rand) error {
	key := bulkKey(spec, i, random)
	switch spec.Kind {
	case "json-orders":
		value, err := json.Marshal(randomOrder(i, random))
		if err != nil {
			return err
		}
		return b.Put(key, value)
	case "gzip-orders":
		value, err := gzippedJSON(randomOrder(i, random))
		if err != nil {
			return err
		}
		return b.Put(key, value)
	case "gob-orders":
		return b.Put(key, gobOf(reflect.ValueOf(randomOrder(i, random))))
	case "bucket-orders":
		return putOrderBucket(b, key, randomOrder(i, random))
	default:
		return b.Put(key, bulkValue(spec, i, random))
	}
}

// compressor is reused, because a new one allocates about a megabyte.
var compressor = gzip.NewWriter(nil)

func gzippedJSON(order Order) ([]byte, error) {
	var value bytes.Buffer
	compressor.Reset(&value)
	if err := json.NewEncoder(compressor).Encode(order); err != nil {
		return nil, err
	}
	err := compressor.Close()
	return value.Bytes(), err
}

func putOrderBucket(parent *bolt.Bucket, key []byte, order Order) error {
	b, err := parent.CreateBucket(key)
	if err != nil {
		return err
	}
	for name, value := range map[string]string{"mail": order.Mail, "status": order.Status, "url": order.URL} {
		if err := b.Put([]byte(name), []byte(value)); err != nil {
			return err
		}
	}
	return nil
}

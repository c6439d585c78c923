package main

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"strings"

	bolt "go.etcd.io/bbolt"
)

// filterOrders does the job of a filter on generated orders, as a program would that a user writes for it.
// FORMAT is json or gob.
//
//	filter-select FILE FORMAT   prints the mail address of each open order
//	filter-sum FILE FORMAT      prints the value of the paid orders, in cents
//	filter-change FILE FORMAT   changes the status "open" to "held"
//	filter-rewrite FILE FORMAT  replaces example.org by example.com in each mail address
//	filter-delete FILE FORMAT   deletes the sent orders
func filterOrders(task, file, format string) error {
	onlyReads := task == "select" || task == "sum"
	db, err := bolt.Open(file, 0600, &bolt.Options{ReadOnly: onlyReads})
	if err != nil {
		return err
	}
	defer db.Close()
	if onlyReads {
		return db.View(func(tx *bolt.Tx) error { return reportOrders(tx.Bucket(migratedBucket), task, format) })
	}
	return db.Update(func(tx *bolt.Tx) error { return editOrders(tx.Bucket(migratedBucket), task, format) })
}

func reportOrders(orders *bolt.Bucket, task, format string) error {
	out := bufio.NewWriter(os.Stdout)
	cents := 0
	err := forEachOrder(orders, format, func(_ []byte, order Order) error {
		if task == "select" && order.Status == "open" {
			_, err := fmt.Fprintln(out, order.Mail)
			return err
		}
		if task == "sum" && order.Status == "paid" {
			for _, item := range order.Items {
				cents += item.Count * int(math.Round(item.Price*100))
			}
		}
		return nil
	})
	if err == nil && task == "sum" {
		_, err = fmt.Fprintln(out, cents)
	}
	if err != nil {
		return err
	}
	return out.Flush()
}

func editOrders(orders *bolt.Bucket, task, format string) error {
	// An edit invalidates the cursor, so the edits wait until the end. A nil value is a deletion.
	type edit struct{ key, value []byte }
	var edits []edit
	err := forEachOrder(orders, format, func(key []byte, order Order) error {
		switch {
		case task == "delete" && order.Status == "sent":
			edits = append(edits, edit{key, nil})
			return nil
		case task == "change" && order.Status == "open":
			order.Status = "held"
		case task == "rewrite":
			order.Mail = strings.Replace(order.Mail, "example.org", "example.com", 1)
		default:
			return nil
		}
		value, err := encodeOrderAs(format, order)
		edits = append(edits, edit{key, value})
		return err
	})
	for _, edit := range edits {
		if err != nil {
			break
		}
		if edit.value == nil {
			err = orders.Delete(edit.key)
		} else {
			err = orders.Put(edit.key, edit.value)
		}
	}
	return err
}

func forEachOrder(orders *bolt.Bucket, format string, each func(key []byte, order Order) error) error {
	return orders.ForEach(func(key, value []byte) error {
		var order Order
		var err error
		if format == "gob" {
			err = gob.NewDecoder(bytes.NewReader(value)).Decode(&order)
		} else {
			err = json.Unmarshal(value, &order)
		}
		if err != nil {
			return err
		}
		return each(key, order)
	})
}

func encodeOrderAs(format string, order Order) ([]byte, error) {
	if format != "gob" {
		return json.Marshal(order)
	}
	var value bytes.Buffer
	err := gob.NewEncoder(&value).Encode(order)
	return value.Bytes(), err
}

package main

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	bolt "go.etcd.io/bbolt"
)

// search reads the orders of a generated file, as a program would that a user writes for the job:
//
//	search-print FILE        decodes each gob order, and prints it as indented JSON
//	search-fields FILE TEXT  prints each field of the small buckets that contains TEXT
//	search-get FILE KEY      prints one value
func search(command, file string, operands []string) error {
	db, err := bolt.Open(file, 0600, &bolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	out := bufio.NewWriter(os.Stdout)
	err = db.View(func(tx *bolt.Tx) error {
		orders := tx.Bucket(migratedBucket)
		switch {
		case command == "search-print":
			return printOrders(out, orders)
		case command == "search-fields" && len(operands) == 1:
			return printFieldsWith(out, orders, []byte(operands[0]))
		case command == "search-get" && len(operands) == 1:
			value := orders.Get([]byte(operands[0]))
			if value == nil {
				return errors.New("no such key")
			}
			_, err := out.Write(value)
			return err
		}
		return fmt.Errorf("%s: unknown command, or wrong arguments", command)
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

func printOrders(out io.Writer, orders *bolt.Bucket) error {
	encoder := json.NewEncoder(out)
	encoder.SetIndent("", "  ")
	return orders.ForEach(func(_, value []byte) error {
		var order Order
		if err := gob.NewDecoder(bytes.NewReader(value)).Decode(&order); err != nil {
			return err
		}
		return encoder.Encode(order)
	})
}

func printFieldsWith(out io.Writer, orders *bolt.Bucket, text []byte) error {
	return orders.ForEach(func(id, _ []byte) error {
		return orders.Bucket(id).ForEach(func(name, value []byte) error {
			if !bytes.Contains(value, text) {
				return nil
			}
			_, err := fmt.Fprintf(out, "%x/%s:%s\n", id, name, value)
			return err
		})
	})
}

package main

import (
	"bytes"
	"fmt"

	bolt "go.etcd.io/bbolt"
)

var migratedBucket = []byte("bucket-000000")

// migrate edits the orders of a generated file in one transaction, as a program would that a user writes for the job:
//
//	migrate-change FILE        changes the mail address of each order
//	migrate-halve FILE         deletes the first order, the third, and so on
//	migrate-clear FILE         deletes all orders, and keeps their bucket
//	migrate-fill FILE SOURCE   copies all orders from SOURCE
func migrate(command, file string, sources []string) error {
	// With these settings, bbolt never maps the file again, and grows the file in small steps.
	db, err := bolt.Open(file, 0600, &bolt.Options{InitialMmapSize: 8 << 30})
	if err != nil {
		return err
	}
	defer db.Close()
	db.AllocSize = 1 << 20
	update := func(edit func(*bolt.Bucket) error) error {
		return db.Update(func(tx *bolt.Tx) error { return edit(tx.Bucket(migratedBucket)) })
	}
	switch {
	case command == "migrate-change":
		return update(changeMail)
	case command == "migrate-halve":
		return update(func(b *bolt.Bucket) error { return deleteEvery(b, 2) })
	case command == "migrate-clear":
		return update(func(b *bolt.Bucket) error { return deleteEvery(b, 1) })
	case command == "migrate-fill" && len(sources) == 1:
		source, err := bolt.Open(sources[0], 0600, &bolt.Options{ReadOnly: true})
		if err != nil {
			return err
		}
		defer source.Close()
		return source.View(func(tx *bolt.Tx) error {
			return update(func(b *bolt.Bucket) error { return copyOrders(tx.Bucket(migratedBucket), b) })
		})
	}
	return fmt.Errorf("%s: unknown command, or wrong arguments", command)
}

// listedKeys returns all keys of a bucket, because an edit invalidates a cursor.
func listedKeys(b *bolt.Bucket) (keys [][]byte) {
	cursor := b.Cursor()
	for key, _ := cursor.First(); key != nil; key, _ = cursor.Next() {
		keys = append(keys, key)
	}
	return keys
}

func changeMail(b *bolt.Bucket) (err error) {
	oldDomain, newDomain := []byte("@example.org"), []byte("@example.com")
	for _, key := range listedKeys(b) {
		if value := b.Get(key); value == nil {
			err = changeMail(b.Bucket(key))
		} else if bytes.Contains(value, oldDomain) {
			err = b.Put(key, bytes.ReplaceAll(value, oldDomain, newDomain))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func deleteEvery(b *bolt.Bucket, step int) (err error) {
	keys := listedKeys(b)
	for i := 0; i < len(keys) && err == nil; i += step {
		if b.Get(keys[i]) == nil {
			err = b.DeleteBucket(keys[i])
		} else {
			err = b.Delete(keys[i])
		}
	}
	return err
}

func copyOrders(from, to *bolt.Bucket) error {
	return from.ForEach(func(key, value []byte) error {
		if value != nil {
			return to.Put(key, value)
		}
		order, err := to.CreateBucket(key)
		if err != nil {
			return err
		}
		return copyOrders(from.Bucket(key), order)
	})
}

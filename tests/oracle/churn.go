package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"time"

	bolt "go.etcd.io/bbolt"
)

// marks is the number of keys that each transaction of churn writes, scattered over the others.
const marks = 8

// churn makes a database with so many keys of 1,000 bytes in one transaction, number 2. Then it commits at the given rate a second, or else as fast as it can, until it
// is killed or the process that started it has ended. Each transaction fills the same few keys with its number, over one page or several: whoever reads two numbers has read a
// state that never was.
func churn(file, count string, rate []string) error {
	pause := func() {}
	if len(rate) > 0 {
		perSecond, err := strconv.Atoi(rate[0])
		if err != nil {
			return err
		}
		ticker := time.NewTicker(time.Second / time.Duration(perSecond))
		pause = func() { <-ticker.C }
	}
	keys, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	db, err := bolt.Open(file, 0o600, &bolt.Options{NoSync: true, NoGrowSync: true})
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists([]byte("b"))
		for i := 0; err == nil && i < keys; i++ {
			err = b.Put([]byte(fmt.Sprintf("key-%08d", i)), make([]byte, 1000))
		}
		return err
	})
	parent := os.Getppid()
	for first := true; err == nil && os.Getppid() == parent; first = false {
		err = db.Update(func(tx *bolt.Tx) error {
			number := binary.BigEndian.AppendUint64(nil, uint64(tx.ID()))
			b := tx.Bucket([]byte("b"))
			for i := 0; i < marks; i++ {
				// Other lengths each time: pages are freed and used again in ever other runs.
				value := bytes.Repeat(number, 1+(tx.ID()*7+i*311)%1500)
				if err := b.Put([]byte(fmt.Sprintf("key-%08d-mark", i*keys/marks)), value); err != nil {
					return err
				}
			}
			return nil
		})
		if first {
			fmt.Println("ready")
		}
		pause()
	}
	return err
}

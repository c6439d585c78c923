// Writes the database of a small blog, in the ways that Go applications commonly use bbolt.
//
//	users            name -> JSON
//	posts            ID from NextSequence -> JSON
//	posts_by_author  an index: name and ID -> nothing
//	comments         a bucket for each post's URL: ID -> JSON
//	jobs             ID -> gob
//	settings         "title" -> text, "schema" -> uint64, "smtp" -> protobuf
package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"encoding/json"
	"log"
	"os"
	"time"

	bolt "go.etcd.io/bbolt"
	"google.golang.org/protobuf/encoding/protowire"
)

const blog = "https://example.org/blog/"

type User struct {
	Mail     string `json:"mail"`
	Admin    bool   `json:"admin"`
	Password string `json:"password"` // the bcrypt hash of NAME-password
}

type Post struct {
	ID      uint64    `json:"id"`
	Author  string    `json:"author"`
	URL     string    `json:"url"`
	Status  string    `json:"status"`
	Created time.Time `json:"created"`
}

type Comment struct {
	User   string `json:"user"`
	Text   string `json:"text"`
	Status string `json:"status"`
	Time   int64  `json:"time"` // Unix seconds
}

type Job struct {
	Kind   string
	Status string
	At     time.Time
}

func main() {
	db := must(bolt.Open(os.Args[1], 0o600, &bolt.Options{PageSize: 4096}))
	// One transaction for each step: bbolt writes the buckets of a transaction in random order.
	for _, step := range []func(*bolt.Tx){users, posts, index, comments, jobs, settings} {
		check(db.Update(func(tx *bolt.Tx) error { step(tx); return nil }))
	}
	check(db.Close())
}

func users(tx *bolt.Tx) {
	b := must(tx.CreateBucket([]byte("users")))
	for name, user := range map[string]User{
		"alice": {"alice@example.org", true, "$2b$10$vZiq.dgMcWR4MYYyAcfuH.CcXY6xHPdW1Bd7N4Uw2LgAU0biyk.eO"},
		"bob":   {"bob@example.com", false, "$2b$10$oc8gnAGszRg7KuV15qUXI.txwCTn4jeYY254TRI/ZmfW1UAyMmlFS"},
		"carol": {"carol@example.net", false, "$2b$10$FvVOBWgjMTel6UCGwfgjSemVwzZ34RsIHO0lHPHs4./8INxIzNHly"},
	} {
		check(b.Put([]byte(name), must(json.Marshal(user))))
	}
}

func posts(tx *bolt.Tx) {
	b := must(tx.CreateBucket([]byte("posts")))
	for _, post := range []Post{
		{Author: "alice", URL: blog + "hello", Status: "published", Created: day(1, 6)},
		{Author: "carol", URL: blog + "backups", Status: "published", Created: day(3, 17)},
		{Author: "alice", URL: blog + "roadmap", Status: "draft", Created: day(6, 2)},
	} {
		post.ID = must(b.NextSequence())
		check(b.Put(bigEndian(post.ID), must(json.Marshal(post))))
	}
}

func index(tx *bolt.Tx) {
	b := must(tx.CreateBucket([]byte("posts_by_author")))
	check(tx.Bucket([]byte("posts")).ForEach(func(id, value []byte) error {
		var post Post
		check(json.Unmarshal(value, &post))
		return b.Put(append([]byte(post.Author), id...), []byte{})
	}))
}

func comments(tx *bolt.Tx) {
	all := must(tx.CreateBucket([]byte("comments")))
	add := func(post string, comment Comment) {
		b := must(all.CreateBucketIfNotExists([]byte(blog + post)))
		check(b.Put(bigEndian(must(b.NextSequence())), must(json.Marshal(comment))))
	}
	add("hello", Comment{"carol", "Welcome!", "approved", day(1, 7).Unix()})
	add("hello", Comment{"guest", "Cheap watches", "spam", day(2, 11).Unix()})
	add("backups", Comment{"alice", "See " + blog + "hello", "approved", day(3, 18).Unix()})
	add("backups", Comment{"guest", "Cheaper watches", "spam", day(5, 30).Unix()})
}

func jobs(tx *bolt.Tx) {
	b := must(tx.CreateBucket([]byte("jobs")))
	for _, job := range []Job{
		{"backup", "done", day(2, 1)},
		{"newsletter", "failed", day(3, 1)},
		{"backup", "failed", day(5, 1)},
		{"newsletter", "queued", day(7, 1)},
	} {
		var value bytes.Buffer
		check(gob.NewEncoder(&value).Encode(job))
		check(b.Put(bigEndian(must(b.NextSequence())), value.Bytes()))
	}
}

func settings(tx *bolt.Tx) {
	// message Smtp { string host = 1; uint32 port = 2; }
	smtp := protowire.AppendTag(nil, 1, protowire.BytesType)
	smtp = protowire.AppendString(smtp, "mail.example.net")
	smtp = protowire.AppendTag(smtp, 2, protowire.VarintType)
	smtp = protowire.AppendVarint(smtp, 25)

	b := must(tx.CreateBucket([]byte("settings")))
	check(b.Put([]byte("smtp"), smtp))
	check(b.Put([]byte("schema"), bigEndian(7)))
	check(b.Put([]byte("title"), []byte("A small blog")))
}

func day(month time.Month, day int) time.Time {
	return time.Date(2025, month, day, 9, 30, 0, 0, time.UTC)
}

func bigEndian(n uint64) []byte {
	return binary.BigEndian.AppendUint64(nil, n)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

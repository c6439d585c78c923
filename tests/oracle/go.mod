module boltfs/oracle

go 1.19

require (
	github.com/boltdb/bolt v1.3.1
	go.etcd.io/bbolt v1.3.6
)

require golang.org/x/sys v0.0.0-20200923182605-d9f96fdee20d // indirect

package main

import (
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

func TestRepeatedDeleteThatTimesOutAfterACompactionIsLinearizable(t *testing.T) {
	header := func(revision int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: revision} }
	history := model.NewAppendableHistory(identity.NewIDProvider())
	history.AppendRange("key", "", 0, 0, false, 10, 20, &clientv3.GetResponse{Header: header(1)}, nil)
	history.AppendPut("key", "value", 30, 40, &clientv3.PutResponse{Header: header(2)}, nil)
	history.AppendDelete("key", 50, 60, &clientv3.DeleteResponse{Header: header(3), Deleted: 1}, nil)
	history.AppendCompact(3, 70, 80, &clientv3.CompactResponse{}, nil)
	history.AppendDelete("key", 90, 100, nil, errors.New("timeout"))
	reports := []report.ClientReport{{KeyValue: history.Operations()}}
	var log []model.EtcdRequest
	for _, call := range reports[0].KeyValue[1:] {
		log = append(log, call.Input.(model.EtcdRequest))
	}

	log = resolveFailedWrites(reports, log)
	result := validate.ValidateAndReturnVisualize(logger, validate.Config{}, reports, log, time.Minute)
	if err := result.Error(); err != nil {
		t.Fatal(err)
	}
}

"""The tests of librdkafka that one topic with one partition can serve, and our changes to them.

docs/clients.md names the tests with one partition that are left out, and why.
"""

TESTS = """
0001_multiobj 0002_unkpart 0003_msgmaxsize 0005_order 0008_reqacks 0013_null_msgs 0014_reconsume_191
0019_list_groups 0020_destroy_hang 0021_rkt_destroy 0030_offset_commit 0031_get_offsets
0034_offset_reset 0035_api_version 0036_partial_fetch 0038_performance 0039_event_dr 0040_io_event
0041_fetch_max_bytes 0049_consume_conn_close 0055_producer_latency 0059_bsearch 0060_op_prio
0061_consumer_lag 0063_clusterid 0064_interceptors 0065_yield 0067_empty_topic 0070_null_empty
0073_headers 0075_retry 0076_produce_retry 0083_cb_event 0084_destroy_flags 0085_headers
0086_purge_remote 0088_produce_metadata_timeout 0089_max_poll_interval 0090_idempotence
0093_holb_consumer 0094_idempotence_msg_timeout 0099_commit_metadata 0110_batch_size
0123_connections_max_idle 0125_immediate_flush 0127_fetch_queue_backoff 0130_store_offsets
0140_commit_metadata
""".split()

# It checks latencies, so it runs after all others.
ALONE = "0055_producer_latency"

# The file, the old text and the new text.
CHANGES = [
    # This topic must not exist, so it gets no quorum.
    ("0030-offset_commit.c", "unk_topic = test_mk_topic_name(__FUNCTION__, 1)", 'unk_topic = "no"'),
    # The last case needs transactions. A case without a name ends the list.
    ("0055-producer_latency.c", '"transactions (35ms)"', "NULL"),
    # The first record has offset 1.
    ("0061-consumer_lag.cpp", "(msgcnt + addcnt) -", "(1 + msgcnt + addcnt) -"),
    # The second half needs transactions.
    ("0061-consumer_lag.cpp", "do_test_consumer_lag(true /*txns*/);", "{}"),
    # This case needs OpenSSL, and uses no broker.
    ("0064-interceptors.c", "do_test_conf_destroy_interceptor_with_failed_new();", ""),
    # The test deletes its topic after all checks.
    ("0085-headers.cpp", "Test::delete_topic(p, topic.c_str());", ""),
]

apiVersion: v2
name: quorate
description: A Quorate quorum, which serves a replicated log and keys over the Kafka protocol
version: 0.9.0
appVersion: 0.9.0
# From this version on, each pod of a StatefulSet has its index as a label.
kubeVersion: ">=1.28.0-0"

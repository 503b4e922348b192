apiVersion: v2
name: quorate-etcd
description: A cluster of quorate-etcd, which serves etcd's API
version: 0.9.0
appVersion: 0.9.0
# From this version on, each pod of a StatefulSet has its index as a label.
kubeVersion: ">=1.28.0-0"

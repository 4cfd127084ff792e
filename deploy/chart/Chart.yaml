apiVersion: v2
name: actcd
description: An etcd v3 cluster that bootstraps, resizes and repairs itself
type: application
version: 0.11.0
appVersion: 0.11.0
# Earlier versions ignore minReadySeconds for this StatefulSet, so an upgrade could cost the quorum.
kubeVersion: ">=1.34.0-0"
keywords: [etcd, raft, key-value]

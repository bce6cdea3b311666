apiVersion: v2
name: dkronpy
description: A cluster-wide cron that never loses a run
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.21.0-0"

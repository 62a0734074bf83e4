apiVersion: v2
name: grapevine
description: A cluster of routers that send each request to the LLM engine that has its prompt cached
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"

apiVersion: v2
name: kmmr
description: The store of control planes that a hub cluster hosts, on four masters or more
type: application
version: 0.2.0
appVersion: 0.2.0

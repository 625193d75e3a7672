# SPDX-License-Identifier: GPL-2.0
apiVersion: v2
name: dfw
description: A distributed stateful firewall for pods and VMs
version: 0.10.0
kubeVersion: ">=1.30.0-0"

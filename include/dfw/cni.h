/* SPDX-License-Identifier: GPL-2.0 */
#ifndef DFW_CNI_H
#define DFW_CNI_H

/*
 * dfw-cni sends one packet of JSON to dfw-follow, the daemon that watches Kubernetes:
 *
 *   {container, interface, namespace, pod, uid, network, dev, ifindex, mac, ips, node_ips, profile}
 *
 * The answer is {} once the NIC's vport enforces, or else {error}. The socket is of the type
 * SOCK_SEQPACKET, and its path takes the name of the instance.
 */
#define DFW_CNI_SOCKET	    "/run/dfw/%s/follow/cni.sock"
#define DFW_CNI_BYTES	    8192
#define DFW_CNI_POD_NETWORK "default" /* the other networks are called NAMESPACE/NAME */

#endif
